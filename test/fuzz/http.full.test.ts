/** A long run of damaged requests against the listener for clients. */
import { fuzzClientListener } from "./http.ts";

fuzzClientListener({ requests: 8_000, connections: 1_500 });
