/** Collects a node's metrics and events, and builds the cluster overview from them. */
import { residentBytes } from "../../lib/system.nodejs.ts";
import packageJson from "../../../package.json" with { type: "json" };
import { ETCD_VERSION } from "../../etcd/api/backend.ts";
import { Histogram } from "../../lib/histogram.ts";
import { nodeClock } from "../../lib/clock.nodejs.ts";
import type { WorkProfiler } from "../process/work-profiler.ts";
import type { NodeId } from "../../core/raft/types.ts";
import { type Overview, OverviewCollector } from "../../service/statistics/overview.ts";
import { SelfReport, type ProcessStatus } from "../../service/reports/self-report.ts";
import type { NodeComponents } from "../components.ts";
import { EventLog } from "./event-log.ts";
import type { Config } from "../config/config.ts";
import type { Log } from "../process/log.ts";
import { EventLoopMonitor } from "../process/event-loop-monitor.ts";
import { CLUSTER_METRICS } from "./cluster-metrics.ts";
import { counter, gauge, histogram, Metrics, type MetricTable } from "./registry.ts";
import { PROCESS_METRICS } from "./process-metrics.ts";
import { SlowDisk } from "./slow-disk.ts";
import type { Security } from "../tls/security.ts";

/** The first histogram bucket, as in etcd's fsync metric. */
const FSYNC_FIRST_MS = 1;
/** As in etcd. */
const SLOW_APPLY_MS = 100;

const SERVER_METRICS: MetricTable<Monitoring> = {
  quorate_build_info: gauge("The version of Quorate.", () => [
    { labels: { version: packageJson.version }, value: 1 },
  ]),
  etcd_server_version: gauge("The version of the etcd API that this node implements.", () => [
    { labels: { server_version: ETCD_VERSION }, value: 1 },
  ]),
  etcd_cluster_version: gauge("As etcd_server_version, without the patch.", () => [
    { labels: { cluster_version: ETCD_VERSION.replace(/\.\d+$/, "") }, value: 1 },
  ]),
  etcd_disk_wal_fsync_duration_seconds: histogram(
    "The latency of writes to the disk.",
    ({ fsyncs }) => fsyncs,
  ),
  etcd_disk_backend_commit_duration_seconds: histogram(
    "Applying a batch of committed entries to the store, which is in memory.",
    ({ applies }) => applies,
  ),
  etcd_server_slow_apply_total: counter(
    "The number of batches of entries that took over 0.1 seconds to apply.",
    ({ applies }) => applies.countOver(SLOW_APPLY_MS),
  ),
  quorate_event_loop_delay_seconds: histogram(
    "The delay of the event loop.",
    ({ loopMonitor }) => loopMonitor.delay,
  ),
  quorate_certificate_end_timestamp_seconds: gauge(
    "The first expiry among a port's certificates, intermediates and CAs.",
    ({ certificateExpiries }) =>
      [...certificateExpiries()].map(([port, at]) => ({ labels: { port }, value: at / 1_000 })),
  ),
  etcd_network_peer_received_bytes_total: counter(
    "The bytes received from a peer.",
    ({ received }) => [...received].map(([From, value]) => ({ labels: { From }, value })),
  ),
};

export interface MonitoringOptions {
  readonly config: Config;
  readonly log: Log;
  readonly security: Pick<Security, "certificateExpiries">;
  readonly filesMax: number;
}

export class Monitoring {
  readonly eventLog: EventLog;
  /** The durations of writes to the disk. */
  readonly fsyncs = new Histogram(FSYNC_FIRST_MS);
  /** The durations of applying committed entries to the store, for each batch. */
  readonly applies = new Histogram(FSYNC_FIRST_MS);
  readonly metrics = new Metrics();
  /** The bytes that each peer has sent. */
  readonly received = new Map<NodeId, number>();
  readonly certificateExpiries: Security["certificateExpiries"];
  readonly #config: Config;
  readonly #slowDisk: SlowDisk;
  readonly loopMonitor: EventLoopMonitor;
  #overviews: OverviewCollector | null = null;

  constructor({ config, log, security, filesMax }: MonitoringOptions, turns: WorkProfiler) {
    this.eventLog = new EventLog(config.name);
    this.eventLog.add(`${config.name} has started`);
    this.#config = config;
    this.#slowDisk = new SlowDisk(log, config.electionMs);
    this.loopMonitor = new EventLoopMonitor(turns, log, config.electionMs);
    this.certificateExpiries = security.certificateExpiries;
    this.metrics.register(PROCESS_METRICS, { filesMax });
    this.metrics.register(SERVER_METRICS, this);
  }

  onSync(ms: number): void {
    const now = performance.now();
    this.#slowDisk.onSync(now, ms);
    this.fsyncs.observe(now, ms);
  }

  onReceived(from: NodeId, bytes: number): void {
    this.received.set(from, (this.received.get(from) ?? 0) + bytes);
  }

  /** The status of all nodes, or null while this node is starting. */
  get overview(): Promise<Overview> | null {
    return this.#overviews?.read() ?? null;
  }

  /** Registers the metrics of the open node. Returns the status report that it serves to peers. */
  watch(parts: NodeComponents): SelfReport {
    const { service, leaders, opened } = parts;
    this.metrics.register(CLUSTER_METRICS, {
      ...parts,
      hasBackups: this.#config.backupTo !== null,
    });
    const processStatus = () => this.#processStatus(opened);
    const self = new SelfReport({ service, leaders, clock: nodeClock, processStatus });
    this.#overviews = new OverviewCollector({
      service,
      self,
      reports: service.reports,
      clock: nodeClock,
      timeouts: service.timeouts,
    });
    return self;
  }

  #processStatus({ headroom }: NodeComponents["opened"]): ProcessStatus {
    const now = performance.now();
    return {
      version: packageJson.version,
      clientUrl: this.#config.clientUrl,
      fsyncMs: this.fsyncs.recent(now).p99Ms,
      slowSyncMs: this.#slowDisk.slowSyncMs(now),
      loopDelayMs: this.loopMonitor.delay.recent(now).p99Ms,
      memoryBytes: residentBytes() ?? 0,
      diskBytes: headroom.usedBytes,
      events: this.eventLog.events,
    };
  }
}
