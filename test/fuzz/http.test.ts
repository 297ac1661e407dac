/** A short run of damaged requests against the listener for clients. */
import { fuzzClientListener } from "./http.ts";

fuzzClientListener({ requests: 1_000, connections: 200 });
