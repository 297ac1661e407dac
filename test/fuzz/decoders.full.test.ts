/** A longer run of the fuzzer of decoders.test.ts. */
import { fuzzDecoders } from "./decoders.ts";

fuzzDecoders({ turns: 50 });
