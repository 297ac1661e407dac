/** `quorate leader`: shows the leader, and transfers leadership. */
import type { Command } from "commander";
import type { LeaderStatus } from "../../client/index.ts";
import { readMember } from "../arguments/argument-parsers.ts";
import { sessionAction, type Session, withExamples } from "../session.ts";

export function addLeaderCommand(program: Command): void {
  const leader = program
    .command("leader")
    .description("Show the leader, or transfer leadership.")
    .addHelpText("after", "\nExamples:\n  quorate leader\n  quorate leader transfer n2");
  const showCommand = leader.command("show", { isDefault: true }).description("Show the leader.");
  withExamples(showCommand, "quorate leader").action(sessionAction("read", show));
  const transferCommand = leader
    .command("transfer")
    .description("Transfer leadership, without waiting for an election timeout.")
    .argument("[target]", "the new leader; by default, the most up-to-date follower", readMember);
  withExamples(transferCommand, "quorate leader transfer", "quorate leader transfer n2").action(
    sessionAction("members", transfer),
  );
}

async function show({ client, output }: Session): Promise<void> {
  const found = await client.cluster.leader();
  const { leader, clientUrl, term } = found;
  const where = clientUrl === null ? "" : ` at ${clientUrl}`;
  output.print(`${leader} is the leader in term ${term}${where}`, dataOf(found), [found.leader]);
}

async function transfer({ client, output }: Session, target: string | undefined): Promise<void> {
  const found = await client.cluster.transfer(target);
  output.print(`${found.leader} is now the leader, in term ${found.term}`, dataOf(found), [
    found.leader,
  ]);
}

function dataOf({ leader, clientUrl, term }: LeaderStatus) {
  return { leader, client_url: clientUrl, term };
}
