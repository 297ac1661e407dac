/** A cluster of containers of this repository's image, with its own network and volumes. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import {
  type ContainerRuntimeClient,
  GenericContainer,
  getContainerRuntimeClient,
  Network,
  type StartedNetwork,
  type StartedTestContainer,
  Wait,
} from "testcontainers";
import { call } from "../support/client.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

type Container = ReturnType<ContainerRuntimeClient["container"]["getById"]>;
type Dockerode = ContainerRuntimeClient["container"]["dockerode"];
type ContainerCreateOptions = Parameters<Dockerode["createContainer"]>[0];

export const IMAGE = "quorate:test";
const ROOT = join(import.meta.dirname, "..", "..");
const NAMES = ["n1", "n2", "n3"];
const CLUSTER = NAMES.map((name) => `${name}=http://${name}:5001`).join(",");

/** A node's name and host port, which persist when its container is replaced. */
interface NodeSlot {
  readonly name: string;
  readonly port: number;
}

/** The environments of a founding member and of a member that joins later. */
const FOUNDER = { QUORATE_INITIAL_CLUSTER: CLUSTER };
const JOINER = { QUORATE_JOIN: NAMES.map((name) => `http://${name}:4001`).join(",") };

/** A node's status, as reported by `quorate status`. */
export interface Status {
  readonly role: string | null;
  readonly leader: string | null;
  readonly term: number | null;
}

/** One node: its container, which may be running or not, and its volume. */
export class DockerNode {
  readonly name: string;
  /** The client URL on the host, reachable while the container is on the network. */
  readonly url: string;
  readonly container: Container;
  readonly #started: StartedTestContainer;

  constructor(
    { name, port }: NodeSlot,
    started: StartedTestContainer,
    client: ContainerRuntimeClient,
  ) {
    this.name = name;
    this.url = `http://127.0.0.1:${port}`;
    this.#started = started;
    this.container = client.container.getById(started.getId());
  }

  /** Runs the client in the node's container, against the node itself. */
  async quorate(...args: readonly string[]): Promise<{ code: number; stdout: string }> {
    const { exitCode, stdout } = await this.#started.exec(["quorate", ...args]);
    return { code: exitCode, stdout };
  }

  async put(key: string, value: string): Promise<void> {
    const { code, stdout } = await this.quorate("put", key, value, "--timeout", "30s");
    if (code !== 0) throw new Error(`put through ${this.name}: exit code ${code} ${stdout}`);
  }

  /** A linearizable read. Returns null if it fails. */
  async get(key: string, timeout = "30s"): Promise<string | null> {
    const { code, stdout } = await this.quorate("get", key, "--timeout", timeout);
    return code === 0 ? (JSON.parse(stdout) as { value: string }).value : null;
  }

  /** The names of the voters, according to this node. */
  async voters(): Promise<readonly string[]> {
    const { stdout } = await this.quorate("member", "list");
    const lines = stdout.split("\n").filter((line) => line !== "");
    const members = lines.map((line) => JSON.parse(line) as { name: string; role: string });
    return members.filter(({ role }) => role === "voter").map(({ name }) => name);
  }

  async status(): Promise<Status> {
    const { stdout } = await this.quorate("status");
    return JSON.parse(stdout.split("\n")[0] ?? "") as Status;
  }

  /** Uses HTTP, as polling with the CLI would start many processes. False if the node is down. */
  async isLeader(): Promise<boolean> {
    const reply = await call(`${this.url}/v1/status`, { timeoutMs: 2_000 }).catch(() => null);
    return reply?.body["role"] === "leader";
  }

  async health(): Promise<string | undefined> {
    return (await this.container.inspect()).State.Health?.Status;
  }

  async kill(): Promise<void> {
    await this.container.kill({ signal: "SIGKILL" });
    await this.container.wait();
  }

  /** Stops the container gracefully, and returns the exit code. */
  async stop(): Promise<number> {
    await this.container.stop();
    return (await this.container.inspect()).State.ExitCode;
  }

  async start(): Promise<void> {
    await this.container.start();
  }
}

export class DockerCluster {
  nodes: readonly DockerNode[] = [];
  readonly #client: ContainerRuntimeClient;
  readonly #network: StartedNetwork;
  /** The name prefix of all containers and volumes. */
  readonly #prefix: string;
  readonly #slots: readonly NodeSlot[];

  private constructor(
    client: ContainerRuntimeClient,
    network: StartedNetwork,
    ports: readonly number[],
  ) {
    this.#client = client;
    this.#network = network;
    this.#prefix = `quorate-test-${randomBytes(4).toString("hex")}`;
    this.#slots = NAMES.map((name, at) => ({ name, port: ports[at] ?? 0 }));
  }

  /** Builds the image, and starts three containers of it. */
  static async start(): Promise<DockerCluster> {
    const client = await getContainerRuntimeClient();
    const network = await new Network().start();
    const cluster = new DockerCluster(client, network, await freePorts(NAMES.length));
    try {
      await cluster.#removeOldImage();
      await GenericContainer.fromDockerfile(ROOT).build(IMAGE, { deleteOnExit: false });
      await cluster.startContainers();
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return cluster;
  }

  /** Removes the old image. A failed build is silent, so the tests would otherwise use it. */
  async #removeOldImage(): Promise<void> {
    const { dockerode } = this.#client.container;
    const found = await dockerode.listImages({ filters: { reference: [IMAGE] } });
    if (found.length > 0) await dockerode.getImage(IMAGE).remove({ force: true, noprune: true });
  }

  others(node: DockerNode): readonly DockerNode[] {
    return this.nodes.filter((other) => other !== node);
  }

  /** Starts new containers on the existing volumes, with further variables. */
  async startContainers(variables: Readonly<Record<string, string>> = {}): Promise<void> {
    const environment = { ...FOUNDER, ...variables };
    const starting = this.#slots.map((seat) => this.#startContainer(seat, environment));
    this.nodes = await Promise.all(starting);
  }

  /** Starts another container with an empty volume, which joins the cluster. */
  async join(name: string): Promise<DockerNode> {
    const [port = 0] = await freePorts(1);
    const own = { ...JOINER, QUORATE_PEER_URL: `http://${name}:5001` };
    const node = await this.#startContainer({ name, port }, own);
    this.nodes = [...this.nodes, node];
    return node;
  }

  /** Removes the container. Its volume stays until the cluster is disposed of. */
  async remove(node: DockerNode): Promise<void> {
    await node.container.remove({ force: true });
    this.nodes = this.nodes.filter((other) => other !== node);
  }

  /** Starts a standalone container, which is removed with the cluster. */
  async startStandalone(options: Omit<ContainerCreateOptions, "Image">): Promise<Container> {
    const { dockerode } = this.#client.container;
    const name = `${this.#prefix}-alone-${randomBytes(4).toString("hex")}`;
    const container = await dockerode.createContainer({ ...options, Image: IMAGE, name });
    await container.start();
    return container;
  }

  async removeContainers(): Promise<void> {
    const { container } = this.#client;
    const found = await container.dockerode.listContainers({
      all: true,
      filters: { name: [this.#prefix] },
    });
    await Promise.all(
      found.map(({ Id }) => container.getById(Id).remove({ force: true, v: true })),
    );
    this.nodes = [];
  }

  /** Removes containers, volumes and the network. The image stays, as a cache. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.removeContainers();
    const { dockerode } = this.#client.container;
    const { Volumes } = await dockerode.listVolumes({ filters: { name: [this.#prefix] } });
    for (const { Name } of Volumes) await dockerode.getVolume(Name).remove();
    await this.#network.stop();
  }

  /** Waits until Docker reports every container as healthy. */
  async healthy(): Promise<void> {
    for (const node of this.nodes) {
      const isHealthy = async () => (await node.health()) === "healthy";
      await until(`${node.name} is healthy`, isHealthy);
    }
  }

  /** Waits until one of these nodes is the leader, and returns it. */
  async leader(among: readonly DockerNode[] = this.nodes): Promise<DockerNode> {
    const find = async () => {
      const leading = await Promise.all(among.map((node) => node.isLeader()));
      return among[leading.indexOf(true)] ?? null;
    };
    return until("there is a leader", find);
  }

  /** Disconnects the container from the network. */
  async unplug({ container }: DockerNode): Promise<void> {
    const { dockerode } = this.#client.container;
    await dockerode.getNetwork(this.#network.getId()).disconnect({ Container: container.id });
  }

  async plug({ container, name }: DockerNode): Promise<void> {
    const client = this.#client.container;
    const network = client.dockerode.getNetwork(this.#network.getId());
    await client.connectToNetwork(container, network, [name]);
  }

  async #startContainer(
    seat: NodeSlot,
    environment: Readonly<Record<string, string>>,
  ): Promise<DockerNode> {
    const { name, port } = seat;
    const started = await new GenericContainer(IMAGE)
      .withName(`${this.#prefix}-${name}`)
      .withNetwork(this.#network)
      .withNetworkAliases(name)
      .withExposedPorts({ container: 4001, host: port })
      .withEnvironment({
        QUORATE_NAME: name,
        QUORATE_PEER_LISTEN: "0.0.0.0:5001",
        QUORATE_INSECURE: "true",
        QUORATE_CLIENT_URL: `http://127.0.0.1:${port}`,
        ...environment,
      })
      .withBindMounts([{ source: `${this.#prefix}-${name}`, target: "/data" }])
      .withWaitStrategy(Wait.forLogMessage(/clients: /))
      .start();
    return new DockerNode(seat, started, this.#client);
  }
}
