/** `quorate top`: the cluster at a terminal, and as JSON. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Output } from "../../src/cli/output/output.ts";
import { type Overview, printOverview } from "../../src/cli/top/screen.ts";
import { canInject, FaultInjector } from "../integration/fault-injector.ts";
import { Cluster } from "../support/cluster.ts";
import { eventually, until } from "../support/until.ts";
import { printed, quorate, CliProcess } from "./run.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});

afterAll(() => cluster[Symbol.asyncDispose]());

const member = {
  name: "n1",
  role: "leader",
  reachable: true,
  heard_ms: null,
  lag: 0,
  fsync_ms: 0.31,
  loop_delay_ms: 1.2,
  memory_bytes: 150_000_000,
  disk_bytes: 1_230_000,
  version: "0.1.0",
  client_url: "http://n1.test:4001",
  writes_per_s: 401.2,
  reads_per_s: 2.55,
};
const overview: Overview = {
  answered_by: "n1",
  health: { state: "degraded", text: "1 of 2 vote, none may fail; n2 is silent" },
  cluster: { term: 7, leader: "n1", leader_for_ms: 277_440_000 },
  rates: { writes_per_s: 401.2, reads_per_s: 2.55, events_per_s: 0, p99_ms: 3.1 },
  members: [
    member,
    {
      ...member,
      name: "n2",
      role: null,
      reachable: false,
      heard_ms: 61_000,
      lag: 12,
      fsync_ms: null,
      loop_delay_ms: null,
      memory_bytes: null,
      disk_bytes: null,
      version: null,
      writes_per_s: null,
      reads_per_s: null,
    },
  ],
  store: { revision: 812, keys: 217, leases: 41, watchers: 12 },
  events: Array.from({ length: 50 }, (_, at) => {
    return { time: new Date(2026, 11, 23, 9, 59, 50 - at).toISOString(), text: `event ${at}\n` };
  }),
};

test("renders the health, the member table and the events that fit the screen", async () => {
  let text = "";
  const write = (part: string | Uint8Array) => {
    text += String(part);
  };
  await printOverview(overview, new Output({ isTTY: true, write }), 16);
  expect(text).toBe(`\
DEGRADED  1 of 2 vote, none may fail; n2 is silent
term 7, leader n1 for 3 d
writes 401/s   reads 2.6/s   events 0/s   p99 3.1 ms
217 keys at revision 812, 41 leases, 12 watches

NODE  ROLE         CONTACT    LAG  FSYNC   LOOP    MEMORY  DISK    WRITES/S  READS/S  VERSION
n1    leader       -          0    0.3 ms  1.2 ms  150 MB  1.2 MB  401       2.6      0.1.0
n2    unreachable  1 min ago  12   -       -       -       -       -         -        -

09:59:50  event 0\\n
09:59:49  event 1\\n
09:59:48  event 2\\n
09:59:47  event 3\\n
09:59:46  event 4\\n

from n1; press q to quit
`);
});

test("prints a single JSON document when the output is piped", async () => {
  const endpoints = cluster.members.map(({ url }) => url).join();
  // Retried, because a node that stalls for half a second is reported as unreachable.
  const document = await until("the cluster is healthy", async () => {
    const found = printed(await quorate(["top", "--endpoints", endpoints]));
    return (found as Overview).health.state === "healthy" && found;
  });
  expect(document).toMatchObject({ health: { state: "healthy", may_fail: 1 } });
});

test("exits on q, and restores the terminal", async () => {
  const args = ["top", "--endpoints", cluster.members[0]?.url ?? ""];
  await until("top shows HEALTHY", async () => {
    const { code, stdout } = await quorate(args, { terminal: true, input: "q" });
    expect(code).toBe(0);
    expect(stdout.endsWith("\u001b[?25h\u001b[?1049l")).toBe(true);
    return stdout.includes("HEALTHY");
  });
});

test.skipIf(!canInject())("names slow disks until they are fast again (needs strace)", async () => {
  // The elections that slow disks cause would leave events in the shared cluster.
  await using own = await Cluster.start();
  const endpoints = ["--endpoints", own.member("n1").url];
  const injectors = await Promise.all(
    ["n2", "n3"].map((name) => {
      return FaultInjector.attach(own.member(name).process.pid, "delay_enter=400000");
    }),
  );
  const detach = async () => {
    await Promise.all(injectors.map((one) => one.detach()));
  };
  onTestFinished(detach);
  const healthAfterWrite = async () => {
    await quorate(["put", "k", "v", ...endpoints]);
    const { code, stdout } = await quorate(["top", "--output", "table", ...endpoints]);
    expect(code).toBe(0);
    return stdout.split("\n")[0];
  };
  const slow = (name: string) => `${name}: its disk is slow \\(a sync takes \\d+ ms\\)`;
  const voters = "3 of 3 voters are available, 1 can fail";
  const degraded = RegExp(`^DEGRADED  ${voters}; ${slow("n2")}; ${slow("n3")}$`);
  await eventually(async () => expect(await healthAfterWrite()).toMatch(degraded));
  await detach();
  await eventually(async () => expect(await healthAfterWrite()).toBe(`HEALTHY  ${voters}`));
});

test("fails over to another node when its endpoint is killed", async () => {
  const [asked] = cluster.members;
  const running = new CliProcess(["top", "--endpoints", asked?.url ?? ""], { terminal: true });
  onTestFinished(() => running.kill());
  await running.printed("from n1");
  await asked?.kill();
  await running.printed("n1 is unreachable");
  await eventually(async () => expect(running.stdout).toMatch(/from n[23]/));
  running.signal("SIGINT");
  expect((await running.ended).code).toBe(130);
});
