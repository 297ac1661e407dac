/** Gives all property tests one fixed seed. `PROPERTY_SEED=7 make test` tries other inputs. */
import fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env["PROPERTY_SEED"] ?? 1) });
