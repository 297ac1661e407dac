/** Ten times as many generated histories as in checker.test.ts. */
import { testGeneratedHistories } from "./generated-histories.ts";

testGeneratedHistories(1);
