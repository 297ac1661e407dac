/** `quorate member …`: shows and changes the members. */
import { Argument, type Command } from "commander";
import type { ClusterStatus, Member } from "../../client/index.ts";
import { replaceMember } from "../member-replacement.ts";
import { noLeaderError } from "../no-leader.ts";
import type { ListItem } from "../output/output.ts";
import { readMember, readUrl } from "../arguments/argument-parsers.ts";
import { addSubcommand, type Session, sessionAction, withExamples } from "../session.ts";
import { formatDuration } from "../output/units.ts";

/** A subcommand that changes the membership and has no options of its own. */
interface MembershipCommand {
  readonly name: string;
  readonly about: string;
  readonly args: readonly Argument[];
  readonly example: string;
  /** Performs the change, given the positional arguments. */
  readonly work: (session: Session, first: string, second: string) => Promise<ClusterStatus>;
  /** Returns the success message. */
  readonly message: (first: string, second: string) => string;
}

const NAME = new Argument("<name>", "the member name").argParser(readMember);
const PEER_URL = new Argument("<peer-url>", "the URL where the other nodes reach it").argParser(
  readUrl,
);

/** Adds `member` and its subcommands. */
export function addMemberCommands(program: Command): void {
  const member = program
    .command("member")
    .description("Show and change the members of the cluster.")
    .addHelpText(
      "after",
      `
Examples:
  quorate member list
  quorate member add n4 http://10.0.0.4:5001 --learner
  quorate member replace n1 n4
  quorate member remove n4`,
    );
  addMemberAdd(member);
  const lists = "List the members with their replication lag.";
  addSubcommand(member, "list", [lists, "list"]).action(sessionAction("read", list));
  for (const each of changes) addChange(member, each);
}

const changes: readonly MembershipCommand[] = [
  {
    name: "remove",
    about: "Remove a member. Its name can be reused, but its data directory cannot.",
    args: [NAME],
    example: "quorate member remove n4",
    work: ({ client }, name) => client.cluster.remove(name),
    message: (name) => `${name} is removed`,
  },
  {
    name: "promote",
    about: "Promote a learner that has caught up to a voter.",
    args: [NAME],
    example: "quorate member promote n4",
    work: ({ client }, name) => client.cluster.promote(name),
    message: (name) => `${name} is a voter`,
  },
  {
    name: "demote",
    about: "Demote a voter to a learner, which replicates data but does not vote.",
    args: [NAME],
    example: "quorate member demote n4",
    work: ({ client }, name) => client.cluster.demote(name),
    message: (name) => `${name} is a learner`,
  },
  {
    name: "move",
    about: "Change the peer URL of a member.",
    args: [NAME, PEER_URL],
    example: "quorate member move n4 http://10.0.0.14:5001",
    work: ({ client }, name, peerUrl) => client.cluster.change({ move: [{ name, peerUrl }] }),
    message: (name, peerUrl) => `${name} is at ${peerUrl}`,
  },
  {
    name: "replace",
    about: "Wait for a new member to catch up, then promote it and remove the old one atomically.",
    args: [
      new Argument("<old>", "the member to remove").argParser(readMember),
      new Argument("<new>", "the member that replaces it").argParser(readMember),
    ],
    example: "quorate member replace n1 n4",
    work: (session, oldName, newName) => replaceMember(session, { oldName, newName }),
    message: (oldName, newName) => `${newName} has replaced ${oldName}`,
  },
];

function addMemberAdd(member: Command): void {
  const command = member
    .command("add")
    .description("Add a member, to be started with quorate serve --join.")
    .addArgument(NAME)
    .addArgument(PEER_URL)
    .option("--learner", "do not promote it automatically when it has caught up");
  withExamples(
    command,
    "quorate member add n4 http://10.0.0.4:5001",
    "quorate member add n4 http://10.0.0.4:5001 --learner",
  ).action(
    sessionAction("members", async (session, ...given: [string, string, { learner?: boolean }]) => {
      const [name, peerUrl, flags] = given;
      const role = flags.learner === true ? "learner" : "voter";
      const status = await session.client.cluster.add({ name, peerUrl, role });
      printChange(session, `${name} is added: start it with --join`, status);
    }),
  );
}

/** Prints a row for each member. */
async function list({ client, caller, output, warn }: Session): Promise<void> {
  const { members, leader } = await client.cluster.status();
  await output.lines(members.map((member) => lineOf(member, leader)));
  const error = leader === null ? await noLeaderError(caller) : null;
  if (error !== null) warn(error.message);
}

function lineOf(member: Member, leader: string | null): ListItem {
  const { name, role, joining, peerUrl, clientUrl, lag, lastContactMs, keepsUp } = member;
  const isLeader = name === leader;
  const row = {
    name,
    role: joining ? "joining" : role,
    leads: isLeader ? "yes" : "no",
    lag,
    last_contact: lastContactMs === null ? null : `${formatDuration(lastContactMs)} ago`,
    peer_url: peerUrl,
    client_url: clientUrl,
  };
  const data = {
    name,
    role,
    joining,
    leads: isLeader,
    lag,
    last_contact_ms: lastContactMs,
    keeps_up: keepsUp,
    in_doubt: member.inDoubt,
    peer_url: peerUrl,
    client_url: clientUrl,
  };
  return { row, data };
}

/** Prints `text` at a terminal, and the members in a pipe. */
function printChange({ output }: Session, text: string, { members }: ClusterStatus): void {
  const named = (wanted: Member["role"]) =>
    members.filter(({ role }) => role === wanted).map(({ name }) => name);
  output.print(text, { voters: named("voter"), learners: named("learner") });
}

function addChange(
  member: Command,
  { name, about, args, example, work, message }: MembershipCommand,
): void {
  const command = member.command(name).description(about);
  for (const each of args) command.addArgument(each);
  withExamples(command, example).action(
    sessionAction("members", async (session, first: string, second: string) => {
      printChange(session, message(first, second), await work(session, first, second));
    }),
  );
}
