/** A short run of damaged requests against the listener for peers. */
import { fuzzPeerListener } from "./peer-server.ts";

fuzzPeerListener({ requests: 1_500, connections: 300 });
