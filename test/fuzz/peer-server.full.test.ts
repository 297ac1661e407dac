/** A long run of damaged requests against the listener for peers. */
import { fuzzPeerListener } from "./peer-server.ts";

fuzzPeerListener({ requests: 12_000, connections: 4_000 });
