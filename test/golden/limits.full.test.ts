/** Long logs at the state machine's limits produce the state that each release recorded. */
import { describe, expect, test } from "vitest";
import { KvStore } from "../../src/core/kv/store.ts";
import { logsOf, outcomeOf } from "./limit-commands.ts";
import { recordedBy, RELEASES } from "./releases.ts";

describe.each(RELEASES)(
  "generated logs produce the state recorded by release $commit",
  ({ commit, format }) => {
    test.each(Object.entries(logsOf(format)))("%s", (name, log) => {
      expect(outcomeOf(new KvStore(), log, format)).toEqual(recordedBy(commit).generated[name]);
    });
  },
);
