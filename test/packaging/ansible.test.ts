/** Guards the Ansible play against two features that are unsafe in it. */
import { expect, test } from "vitest";
import { parse } from "yaml";
import { textOf } from "../docs/manual.ts";

const [play] = parse(textOf("deploy/ansible/swap-to-quorate.yml"));

test("the variables of etcdctl go only into a private file, and are not logged", () => {
  expect(play.environment).toBeUndefined();
  const readers = play.tasks.filter((task) => JSON.stringify(task).includes("etcdctl_env"));
  expect(readers).toMatchObject([{ no_log: true, "ansible.builtin.copy": { mode: "0600" } }]);
});

test("no block lets other members continue after one has failed", () => {
  expect(play.any_errors_fatal).toBe(true);
  expect(play.tasks.filter((task) => "block" in task)).toEqual([]);
});

test("the unit is checked with the package's drop-in, before any member restarts", () => {
  const inOrder = /cache\/quorate-etcd\.deb.*MemoryDenyWriteExecute=no.*"restarted"/;
  expect(JSON.stringify(play.tasks)).toMatch(inOrder);
});
