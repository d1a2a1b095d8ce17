/**
 * The node process: runs a `Node` with real sockets, disk and peer connections, and implements startup and
 * graceful shutdown.
 */

import type { TlsOptions } from 'node:tls';
import type { MetadataSlot } from '../cluster/metadata-slot.js';
import type { Boot, Topology } from '../cluster/topology.js';
import { renewCertificate, startCertificateRenewal } from '../join/certificate-renewal.js';
import { ClientMemory } from '../resp/client-memory.js';
import type { Connection, RequestHandler } from '../resp/connection.js';
import { RespServer } from '../resp/server.js';
import { ReplyWriter } from '../resp/writer.js';
import type { OpsHttp } from '../rpc/http/ops-http.js';
import type { ServerCertificate } from '../rpc/http/same-port-tls.js';
import { canConnect } from '../rpc/net/port-probe.js';
import { GrpcPlacementClient } from '../rpc/placement/placement-client.js';
import { isLoopback, loadSecurityFromSettings, type Security } from '../rpc/security/credentials.js';
import { watchSecretFiles } from '../rpc/security/secret-files.js';
import type { ExchangeHandler } from '../rpc/services/address-service.js';
import type { ContinuePass } from '../rpc/services/consistency-service.js';
import { type PeerServer, startPeerServer } from '../rpc/services/peer-server.js';
import type { GrpcTransport } from '../rpc/transport/grpc-transport.js';
import type { PeerTransport } from '../rpc/transport/transport.js';
import { type Env, pause, silentLog } from '../runtime/env.js';
import { monitorGarbage, SMALL_NODE_BYTES_MAX } from '../runtime/memory/garbage-monitor.js';
import { adjustHeapGrowth } from '../runtime/memory/heap-growth.js';
import { memoryLimits } from '../runtime/memory-limit.js';
import { openProcessDirectory, waitForStopSignal } from '../runtime/process.js';
import { awakeMs, cachedAwakeMs, systemEnv } from '../runtime/system-env.js';
import { chargeScriptsTo } from '../scripting/state-machine.js';
import { seedNameHashes } from '../slot/state/pool/name-hash.js';
import { SyncMarkFile } from '../storage/binlog/sync-mark.js';
import { isCorruption } from '../storage/corruption.js';
import { DiskFull } from '../storage/disk-full.js';
import { CRITICAL_FRACTION } from '../storage/disk-space.js';
import { nodeFiles } from '../storage/node-files.js';
import { configureBuffers } from '../util/bytes.js';
import { ActivityReader } from './admin/activity.js';
import { diskStats } from './admin/disk-stats.js';
import { startNodeHttp } from './admin/http.js';
import { createNodeServices } from './admin/node-services.js';
import { describeNode } from './backup/description.js';
import { createBackupReader } from './backup/log-server.js';
import { withProtectedMode } from './clients/auth/protected-mode.js';
import { type ClientTls, fingerprintOf, startClientTls } from './clients/auth/tls.js';
import { FailoverAnnouncer } from './clients/sentinel/failover-announcer.js';
import { IsolationGuard } from './clients/sentinel/isolation-guard.js';
import { SentinelPort } from './clients/sentinel/sentinel-port.js';
import { SentinelSession } from './clients/sentinel/sentinel-session.js';
import { ClientSession, type Port } from './clients/session.js';
import { StartupSessionDeps } from './clients/startup-deps.js';
import { type NodeConfig, toNodeSettings } from './config/config.js';
import { logConfigWarnings } from './config/config-warnings.js';
import { nodeMemoryBytes, peerStreamBytesMax } from './config/memory-defaults.js';
import {
  engineOpenDiskBytes,
  limitAccounts,
  tableLimits,
  transportLimits,
  writeBufferBytes,
} from './config/memory-limits.js';
import { createCpuContentionMeter } from './cpu-contention.js';
import { BackupRetention } from './disk/backup-retention.js';
import { bootstrap, bootstrapWarnings } from './disk/bootstrap.js';
import {
  advertisedAddress,
  checkDataDirectory,
  type Ports,
  resolvePorts,
} from './disk/data-directory-check.js';
import { measureDiskUsage } from './disk/disk-usage.js';
import { createEngineOpener, markEngineSuspect, type NodeDisk } from './disk/engine-lifecycle.js';
import { LevelRepair } from './disk/engine-repair.js';
import { ManualCompaction } from './disk/manual-compaction.js';
import { measureSlots } from './disk/measure-slots.js';
import type { Identity } from './identity/data-directory.js';
import { loadOrCreateRegistrationKey } from './identity/json-files.js';
import { Node } from './node.js';
import { Presence } from './presence.js';
import { createLoadHandler } from './replicas/load-handler.js';
import type { NodeRuntime } from './runtime.js';
import { listReplicaRanges } from './splits/replica-ranges.js';
import { requirePorts, requireUnlockedEngine } from './startup-checks.js';
import type { LiveSettings } from './stats/live-settings.js';
import type { ProcessStats } from './stats/process-stats.js';
import type { Counters } from './stats/rates.js';
import { SpanExporter } from './stats/span-exporter.js';
import { createSystemStats } from './stats/system-stats.js';
import { isSupervised, SupervisorLink } from './supervisor-link.js';
import { readTopologyIfIntact } from './topology/topology-file.js';

/** How long a node that is shutting down tries to transfer its leaderships. */
const LEADERSHIP_TRANSFER_TIMEOUT_MS = 2000;
const DRAIN_POLL_MS = 50;
/** How long a connection may keep starting commands after the drain, while the node waits for it to be idle. */
const IDLE_WAIT_MS = 1000;
/** Time beyond `request-timeout-ms` for the last commands to be replied to, and for clients to read the replies. */
const LAST_REPLY_WAIT_MS = 1000;

type Listener = Port | 'sentinel' | 'replica';

/** The components of a node that the built-in placement manager (PM) uses. */
export interface BuiltInManagerDeps {
  readonly slot: MetadataSlot;
  readonly env: Env;
  readonly security: Security;
  readonly clientCertificate: (() => ServerCertificate) | undefined;
  readonly registrationKey: string;
  clusterId(): string;
  nodeId(): number;
  topology(): Topology;
  isReachable(nodeId: number): boolean;
  readonly exchangeAddresses: ExchangeHandler;
  readonly rollbackWarning: (nodeId: number) => string;
}

/** Starts the built-in PM. Resolves when its ports are open. */
export type StartManager = (node: BuiltInManagerDeps) => Promise<{ close(): Promise<void> }>;

/**
 * Runs a node until the process receives SIGTERM or SIGINT. Rejects with a one-line message if the node
 * cannot start. `notes` are configuration warnings to log.
 */
export async function runNode(
  config: NodeConfig,
  notes: readonly string[] = [],
  disk?: NodeDisk,
  startManager?: StartManager,
): Promise<void> {
  const stopped = waitForStopSignal();
  await renewCertificate(config, systemEnv(silentLog).wallMs());
  const { boot, identity } = await checkDataDirectory(config, advertisedAddress(config));
  await requirePorts(config);
  await requireUnlockedEngine(config);
  if (identity === undefined && !(await bootstrap(config, stopped))) return;
  const directory = await openProcessDirectory({ ...config, process: config.name });
  const env = systemEnv(directory.log);
  for (const note of [...notes, ...(await bootstrapWarnings(config))]) env.log.warn(note);
  logConfigWarnings(config, env);
  const fatal = (error: unknown): void => {
    // A write that is waiting for disk space throws `DiskFull` only during shutdown. Its data is either in
    // the binlog or was never acknowledged.
    if (error instanceof DiskFull)
      return env.log.warn('the node shut down while a write was waiting for free disk space', {});
    // All acknowledged writes are on disk. Exit now, because continuing with a broken invariant could lose
    // them.
    if (isCorruption(error)) markEngineSuspect(config.dataDir);
    directory.log.error('fatal', { why: error instanceof Error ? error.stack : String(error) });
    process.stderr.write(
      `talus: ${config.name} is exiting after a fatal error: ${error instanceof Error ? error.message : String(error)}\n`,
    );
    process.exit(2);
  };
  process.on('uncaughtException', fatal);
  process.on('unhandledRejection', fatal);
  const nodeProcess = new NodeProcess(
    config,
    env,
    disk ?? realDisk(config, env),
    fatal,
    directory.setLogLevel,
    startManager,
  );
  try {
    await nodeProcess.start(boot);
  } catch (error) {
    await directory.close();
    throw error;
  }
  env.log.info('node started', { port: nodeProcess.ports.resp, clusterPort: nodeProcess.ports.cluster });
  const heapGrowth = adjustHeapGrowth(env);
  const garbageMonitor = monitorGarbage(env, nodeMemoryBytes(memoryLimits(), config.memoryPercent));
  await stopped;
  garbageMonitor?.cancel();
  heapGrowth.cancel();
  env.log.info('node is shutting down');
  await nodeProcess.stop();
  await directory.close();
}

/** Returns the node's storage on the real file system and LevelDB, as opposed to the simulator's. */
export function realDisk(config: NodeConfig, env?: Env): NodeDisk {
  const { dataDir, poolBytes, freeBytesMin, inlineReadMicros } = config;
  const files = nodeFiles(dataDir, { jobs: env?.jobs });
  const memoryBytes = nodeMemoryBytes(memoryLimits(), config.memoryPercent);
  const memtableBytes = writeBufferBytes(poolBytes, memoryBytes);
  const options = {
    isSmallNode: memoryBytes <= SMALL_NODE_BYTES_MAX,
    ...tableLimits(poolBytes, memoryBytes),
    writeBufferBytes: memtableBytes,
    freeBytesMin,
    reopenFreeBytesMin: Math.min(engineOpenDiskBytes(memtableBytes), freeBytesMin * CRITICAL_FRACTION),
    inlineReadMicros,
  };
  return { files, engine: (env, fatal) => createEngineOpener({ dataDir, files }, options, env, fatal) };
}

class NodeProcess {
  readonly ports: Ports;
  private readonly security: Security;
  private readonly stopWatchingSecrets: () => void;
  private readonly stopCertificateRenewal: () => void;
  private clientTls: ClientTls | undefined;
  private readonly servers: RespServer[] = [];
  /** Set if this node is one of several that share the machine's client port. */
  private supervisor: SupervisorLink | undefined;
  private connectionId = 0;
  private node!: Node;
  private sessionDeps!: StartupSessionDeps;
  private http: OpsHttp | undefined;
  private peers: PeerServer | undefined;
  private transport: GrpcTransport | undefined;
  private placement: GrpcPlacementClient | undefined;
  /** The built-in PM, if this node runs one. */
  private manager: Awaited<ReturnType<StartManager>> | undefined;
  private presence!: Presence;
  private announcer!: FailoverAnnouncer;
  private isolationGuard!: IsolationGuard;
  private readonly sentinelPort: SentinelPort;
  private activity!: ActivityReader;
  private readonly backups: BackupRetention;
  private readonly startedAtMs: number;
  private readonly processStats = createSystemStats();
  private readonly clientMemory: ClientMemory;

  constructor(
    private readonly config: NodeConfig,
    private readonly env: Env,
    private readonly disk: NodeDisk,
    private readonly fatal: (error: unknown) => void,
    private readonly setLogLevel: (level: NodeConfig['logLevel']) => void,
    private readonly startManager: StartManager | undefined,
  ) {
    this.ports = resolvePorts(config);
    limitAccounts(env.memory, config, memoryLimits());
    chargeScriptsTo(env.memory);
    configureBuffers();
    seedNameHashes(env.random.u32());
    this.clientMemory = new ClientMemory(env);
    this.security = loadSecurityFromSettings(config);
    this.stopWatchingSecrets = watchSecretFiles(config, this.security, env);
    this.stopCertificateRenewal = startCertificateRenewal(config, env);
    this.backups = new BackupRetention(env, disk.files, config.backupLogDays);
    this.sentinelPort = new SentinelPort(env, config, () => this.node);
    this.startedAtMs = env.monotonicMs();
  }

  /**
   * Starts the node. The client ports open first, so that clients get replies while the data is loading: the
   * standalone port (`'plain'`), on which the cluster looks like a single Redis server, and the port for
   * Redis Cluster clients. The node is opened next, followed by the built-in PM and the HTTP endpoints.
   * `previousBoot` identifies the last start of a process on this data directory.
   */
  async start(previousBoot: Boot | undefined): Promise<void> {
    const { config, env } = this;
    const stats = this.stats();
    const statsEnv = { ...env, monotonicMs: awakeMs, cachedMonotonicMs: cachedAwakeMs };
    const view = createNodeServices(() => this.node, config, stats, statsEnv, this.applySettings);
    const disk = diskStats(config.dataDir, awakeMs);
    const node = (): Node => this.node;
    this.activity = new ActivityReader({ env, view, stats, disk, monotonicMs: awakeMs, node, storage: node });
    this.sessionDeps = new StartupSessionDeps(
      statsEnv,
      view,
      await readTopologyIfIntact(nodeFiles(config.dataDir)),
      config.databases,
    );
    this.clientTls = await startClientTls(config, env);
    const tls = this.clientTls?.current;
    await this.openClientPorts(tls);
    this.supervisor = this.connectToSupervisor();
    const lazyDeps = { node, placement: () => this.placement };
    this.presence = await Presence.start({ config, env, security: this.security, ...lazyDeps }, previousBoot);
    await this.backups.load(previousBoot !== undefined);
    const settings = toNodeSettings(config);
    const snapshot = {
      ...settings.snapshot,
      get bytesPerSecond() {
        return view.settings.snapshotBytesPerSecond;
      },
    };
    const slot = {
      ...settings.slot,
      get poolBytes() {
        return view.settings.poolBytes;
      },
    };
    const verify = {
      ...settings.verify,
      get bytesPerSecond() {
        return view.settings.verifyBytesPerSecond;
      },
    };
    const liveSettings = { ...settings, slot, snapshot, verify };
    this.node = await Node.open(this.createRuntime(), liveSettings, () => view, process.pid);
    this.sessionDeps.node = this.node;
    this.announcer = new FailoverAnnouncer(env, this.node, this.sentinelPort);
    this.announcer.start();
    this.isolationGuard = new IsolationGuard(env, this.node, config);
    this.isolationGuard.start();
    this.manager = await this.startManager?.(await this.managerDeps(tls));
    this.http = await this.startHttp(stats, disk);
    view.saves.startPeriodicSaves();
    env.log.info('listening on all ports', this.ports);
  }

  /**
   * Shuts down gracefully: reports the node as not ready, transfers its leaderships, gives clients time to
   * disconnect, finishes the commands in flight, and closes all components.
   */
  async stop(): Promise<void> {
    // Keep listening for this long even without connections, because a load balancer keeps sending new
    // clients until it next polls /readyz.
    const noticeEndMs = this.env.monotonicMs() + this.config.drainNoticeMs;
    await this.node.transferLeaderships(LEADERSHIP_TRANSFER_TIMEOUT_MS);
    await this.announcer.announceFailovers();
    const deadlineMs = this.env.monotonicMs() + this.config.drainTimeoutMs;
    const shouldKeepServing = (nowMs: number): boolean =>
      nowMs < noticeEndMs || (this.connections() > 0 && nowMs < deadlineMs);
    while (shouldKeepServing(this.env.monotonicMs())) {
      // Transfer again, because an election or an earlier transfer order may have made this node a leader in
      // the meantime.
      await this.node.transferLeaderships(DRAIN_POLL_MS);
      await pause(this.env, DRAIN_POLL_MS);
    }
    // The commands in flight need the other nodes, so nothing else may be closed before they have finished.
    this.supervisor?.stopAccepting();
    await this.closeClientConnections();
    const { drainTimeoutMs, requestTimeoutMs } = this.config;
    await this.supervisor?.waitForOtherNodes(drainTimeoutMs + IDLE_WAIT_MS + requestTimeoutMs);
    this.announcer.close();
    this.isolationGuard.close();
    this.node.view.saves.stopPeriodicSaves();
    await this.manager?.close();
    await this.node.close();
    await this.presence.close();
    await this.peers?.close();
    await this.http?.close();
    this.stopCertificateRenewal();
    this.stopWatchingSecrets();
    this.clientTls?.stop();
  }

  private startHttp(stats: ProcessStats, disk: ReturnType<typeof diskStats>): Promise<OpsHttp> {
    return startNodeHttp(this.env, this.config.host, this.ports.http, this.node, stats, {
      disk,
      certificates: () => ({ cluster: this.security.tls, client: this.clientTls?.current() }),
      backups: this.backups,
    });
  }

  private connectToSupervisor(): SupervisorLink | undefined {
    if (!isSupervised()) return undefined;
    const isReady = (): boolean => this.http !== undefined && this.node.readiness.reasons().length === 0;
    return new SupervisorLink(this.env, isReady, (handle) => this.servers[0]!.adopt(handle));
  }

  private async closeClientConnections(): Promise<void> {
    const timeoutMs = IDLE_WAIT_MS + this.config.requestTimeoutMs + LAST_REPLY_WAIT_MS;
    const stopped = Promise.all(this.servers.map((server) => server.stop(timeoutMs, IDLE_WAIT_MS)));
    while (this.connections() > 0) {
      // A client that is only waiting for data is disconnected without a reply, as in Redis, and blocks again
      // on another node. This is repeated because a connection may still start a blocking command.
      this.node.router.forwarder.blocked.disconnectAll();
      await this.node.transferLeaderships(DRAIN_POLL_MS);
      await Promise.race([stopped, pause(this.env, DRAIN_POLL_MS)]);
    }
    await stopped;
  }

  private async managerDeps(
    clientCertificate: BuiltInManagerDeps['clientCertificate'],
  ): Promise<BuiltInManagerDeps> {
    const { env, security, node, disk } = this;
    return {
      ...{ env, security, slot: node.manager, clientCertificate },
      registrationKey: await loadOrCreateRegistrationKey(disk.files, env.random),
      clusterId: () => node.clusterId,
      nodeId: () => node.nodeId,
      topology: () => node.publishedTopology().topology,
      isReachable: (nodeId) => nodeId === node.nodeId || node.isReachable(nodeId),
      exchangeAddresses: this.presence.exchangeAddresses,
      rollbackWarning: (nodeId) => (nodeId === node.nodeId ? this.presence.rollbackGuard.warning : ''),
    };
  }

  private createRuntime(): NodeRuntime {
    const { config, disk, env, security } = this;
    return {
      env,
      files: disk.files,
      name: config.name,
      ...disk.engine(env, this.fatal),
      engineRepair: new LevelRepair(config.dataDir, env.log),
      syncMark: new SyncMarkFile(env, config.dataDir),
      connectPeers: (identity) => this.connectPeers(identity),
      placement: (registrationKey, identity, counters) => {
        this.placement = new GrpcPlacementClient({
          addresses: config.pm,
          leaderAddress: () => (this.node as Node | undefined)?.manager.leaderAddress,
          ...this.presence.placementOptions(),
          security,
          env,
          registrationKey,
          counters,
          ...(identity === undefined ? {} : { identity }),
          address: advertisedAddress(config),
          onOutdated: (reason) => this.fatal(new Error(reason)),
          activity: () => this.activity.take(),
          backups: this.backups,
          respTlsFingerprint: () => this.clientTls && fingerprintOf(this.clientTls.current()),
        });
        return this.placement;
      },
      canConnect,
      announcedManagerAddress: (nodeId, storedBoot) =>
        this.presence.announcedManagerAddress(nodeId, storedBoot),
      rollbackGuard: this.presence.rollbackGuard,
      backupsNeedLog: this.backups.needsLog,
      cpuContention: createCpuContentionMeter(this.processStats),
      traces: this.createSpanSender(),
      fatal: this.fatal,
    };
  }

  private createSpanSender(): SpanExporter | undefined {
    const { traceEndpoint: endpoint, tracePerThousand: perThousand, name } = this.config;
    if (endpoint === undefined) return undefined;
    return new SpanExporter(this.env, { endpoint, perThousand, nodeName: name });
  }

  private async connectPeers(identity: Identity): Promise<PeerTransport> {
    const { config, security, presence } = this;
    const limits = transportLimits(peerStreamBytesMax(nodeMemoryBytes(memoryLimits(), config.memoryPercent)));
    const transport = presence.connect(identity, limits, (reason) => this.fatal(new Error(reason)));
    this.transport = transport;
    // Peers connect while the node is still being opened, so `this.node` may be unset.
    const topology = (): Topology | undefined => (this.node as Node | undefined)?.publishedTopology().known;
    const followPm = (address: string, epoch: number): void => this.placement?.follow(address, epoch);
    const initializeManager = config.manager
      ? (newer: Topology): Promise<void> => this.node.registration.initializeManager(newer)
      : undefined;
    const continuePass: ContinuePass = async (request) =>
      (this.node as Node | undefined)?.checker.continuePass(request);
    const compaction = new ManualCompaction({
      env: this.env,
      node: () => this.node,
      measureDiskUsage: () => measureDiskUsage(config.dataDir),
      backupsNeedLog: this.backups.needsLog,
    });
    const { exchangeAddresses } = presence;
    const handlers = {
      transport,
      topology,
      listRanges: () => listReplicaRanges(this.node),
      backups: {
        reader: createBackupReader(() => this.node as Node | undefined),
        describe: () => describeNode(config),
        onBackup: () => this.backups.onBackup(),
        onStatus: this.backups.onStatus,
      },
      followPm,
      beginManager: initializeManager,
      continuePass,
      load: createLoadHandler(() => this.node as Node | undefined),
      storage: {
        compact: () => compaction.follow(),
        measure: async (groupIds: readonly number[]) => measureSlots(this.env, this.node.replicas, groupIds),
      },
      exchangeAddresses,
    };
    this.peers = await startPeerServer({ host: config.host, port: this.ports.peer, security, ...handlers });
    return transport;
  }

  private async openClientPorts(tls: (() => TlsOptions) | undefined): Promise<void> {
    for (const kind of ['plain', 'cluster', 'sentinel', 'replica'] as const) {
      const port = this.ports[kind === 'plain' ? 'resp' : kind];
      if (port !== undefined) this.servers.push(await this.listen(port, kind, tls));
    }
  }

  private async listen(
    port: number,
    kind: Listener,
    tls: (() => TlsOptions) | undefined,
  ): Promise<RespServer> {
    const { config, env } = this;
    const { settings } = this.sessionDeps.view;
    const server = new RespServer({
      host: config.host,
      port,
      siblings: this.servers,
      get maxClients() {
        return settings.maxClients;
      },
      limits: {
        ...toNodeSettings(config).connection,
        get pushBytesMax() {
          return settings.subscriberOutputBufferMax;
        },
      },
      env,
      memory: this.clientMemory,
      nextConnectionId: () => ++this.connectionId,
      writer: new ReplyWriter(),
      open: (connection) => this.openSession(connection, kind),
      ...(tls === undefined ? {} : { tls }),
    });
    await server.listen();
    return server;
  }

  private createSession(connection: Connection, kind: Listener): RequestHandler {
    if (kind === 'sentinel') return new SentinelSession(this.sentinelPort, connection);
    // `StartupSessionDeps` is a substitute for the node during startup. Sessions that start later use the
    // node directly.
    const deps = this.sessionDeps.node ?? this.sessionDeps;
    const session = new ClientSession(
      deps,
      connection,
      kind === 'replica' ? 'plain' : kind,
      kind === 'replica',
    );
    return this.node?.router.tracer?.wrapSession(session) ?? session;
  }

  private openSession(connection: Connection, kind: Listener): RequestHandler {
    const session = this.createSession(connection, kind);
    const isRemote = !isLoopback(connection.remoteAddress.replace(/:\d+$/, ''));
    return this.sessionDeps.view.settings.protectedMode && isRemote
      ? withProtectedMode(session, this.sessionDeps)
      : session;
  }

  private readonly applySettings = (settings: LiveSettings): void => {
    const { logLevel, subscriberOutputBufferMax, trackingTableMaxKeys } = settings;
    const config = { ...this.config, subscriberOutputBufferMax, trackingTableMaxKeys };
    this.setLogLevel(logLevel);
    limitAccounts(this.env.memory, config, memoryLimits());
  };

  private connections(): number {
    return this.servers.reduce((sum, server) => sum + server.connectionCount, 0);
  }

  private stats(): ProcessStats {
    return {
      ...this.processStats,
      wallMs: () => this.env.wallMs(),
      ports: { plain: this.ports.resp, cluster: this.ports.cluster },
      connections: () => this.connections(),
      counters: () => {
        const all = this.servers.map((server) => server.counters());
        const sum = (name: keyof Counters): number =>
          all.reduce((total, counters) => total + counters[name], 0);
        return {
          connectionsAccepted: sum('connectionsAccepted'),
          connectionsRejected: sum('connectionsRejected'),
          requests: sum('requests'),
          bytesReceived: sum('bytesReceived'),
          bytesSent: sum('bytesSent'),
        };
      },
      sent: () => this.transport?.stats ?? { messages: 0, frames: 0, bytes: 0 },
      uptimeSeconds: () => (this.env.monotonicMs() - this.startedAtMs) / 1000,
    };
  }
}
