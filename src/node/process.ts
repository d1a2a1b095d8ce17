/**
 * A node process: the real sockets, disk and peers around a Node, and how it starts and stops.
 */
import type { TlsOptions } from 'node:tls';
import type { MetadataSlot } from '../cluster/metadata-slot.js';
import type { Boot, Topology } from '../cluster/topology.js';
import { keepCertificate, renewCertificate } from '../join/certificate-renewal.js';
import type { Connection, RequestHandler } from '../resp/connection.js';
import { RespServer } from '../resp/server.js';
import { ReplyWriter } from '../resp/writer.js';
import type { OpsHttp } from '../rpc/http/ops-http.js';
import type { ShownCertificate } from '../rpc/http/same-port-tls.js';
import { probePort } from '../rpc/net/port-probe.js';
import { GrpcPlacementClient } from '../rpc/placement/placement-client.js';
import { isLoopback, type Security, securityOf } from '../rpc/security/credentials.js';
import { followSecretFiles } from '../rpc/security/secret-files.js';
import type { ExchangeHandler } from '../rpc/services/address-service.js';
import type { ContinuePass } from '../rpc/services/consistency-service.js';
import { type PeerServer, startPeerServer } from '../rpc/services/peer-server.js';
import type { GrpcTransport } from '../rpc/transport/grpc-transport.js';
import type { PeerTransport } from '../rpc/transport/transport.js';
import { type Env, pause, silentLog } from '../runtime/env.js';
import { memoryLimits } from '../runtime/memory-limit.js';
import { openProcessFolder, stopSignal } from '../runtime/process.js';
import { awakeMs, latelyAwakeMs, systemEnv } from '../runtime/system-env.js';
import { isDamage } from '../storage/corruption.js';
import { DiskFull } from '../storage/disk-full.js';
import { RESERVED_SHARE } from '../storage/disk-space.js';
import type { Engine } from '../storage/engine/engine.js';
import { openSteadyEngine } from '../storage/engine/reopening-engine.js';
import { nodeFiles } from '../storage/node-files.js';
import { ActivityReader } from './admin/activity.js';
import { diskFigures } from './admin/disk-stats.js';
import { startNodeHttp } from './admin/http.js';
import { nodeView } from './admin/node-services.js';
import { admitGuarded } from './clients/auth/protected-mode.js';
import { type ClientTls, followClientTls } from './clients/auth/tls.js';
import { ClientSession, type Port } from './clients/session.js';
import { EarlyHost } from './clients/startup-deps.js';
import { type NodeConfig, settingsOf } from './config/config.js';
import { warnOfSettings } from './config/config-warnings.js';
import { nodeMemoryBytes, queueBytesMax } from './config/memory-defaults.js';
import { openingBytes, openTablesMax, transportLimits, writeBufferBytes } from './config/memory-limits.js';
import { slownessBy } from './cpu-contention.js';
import { bootstrap, bootstrapNotes } from './disk/bootstrap.js';
import { addressOf, admitDataFolder, type Ports, portsOf } from './disk/data-directory-check.js';
import { type EngineFolder, engineOf, type NodeDisk, suspectEngine } from './disk/engine-lifecycle.js';
import { registrationKey } from './identity/json-files.js';
import { type Identity, Node } from './node.js';
import { Presence } from './presence.js';
import { ledSlotsOf } from './replicas/backup-reader.js';
import type { NodeWorld } from './runtime.js';
import { requireFreeEngine, requirePorts } from './startup-checks.js';
import type { ProcessFigures } from './stats/process-stats.js';
import type { Counters } from './stats/rates.js';
import { SpanSender } from './stats/span-exporter.js';
import { ownProcess } from './stats/system-stats.js';
import { readTopology } from './topology/topology-file.js';

/** How long a stopping node tries to hand its leaderships over. */
const RESIGN_MS = 2000;
const CONNECTIONS_LEFT_CHECK_MS = 50;

/** The parts of a node that a manager inside it uses. */
export interface ManagerCarrier {
  readonly slot: MetadataSlot;
  readonly env: Env;
  readonly security: Security;
  readonly clientCertificate: (() => ShownCertificate) | undefined;
  readonly registrationKey: string;
  clusterId(): string;
  topology(): Topology;
  isReachable(nodeId: number): boolean;
  readonly exchangeAddresses: ExchangeHandler;
  readonly rollbackWarning: (nodeId: number) => string;
}

/** Starts the manager; resolves when its ports are open. */
export type StartManager = (node: ManagerCarrier) => Promise<{ close(): Promise<void> }>;

/** Runs until SIGTERM or SIGINT. Rejects with one line when it cannot start. `notes`: warnings about the configuration, for the log. */
export async function runNode(
  config: NodeConfig,
  notes: readonly string[] = [],
  disk = realDisk(config),
  startManager?: StartManager,
): Promise<void> {
  const stopped = stopSignal();
  await renewCertificate(config, systemEnv(silentLog).wallMs());
  const { boot, identity } = await admitDataFolder(config, addressOf(config));
  await requirePorts(config);
  await requireFreeEngine(config);
  if (identity === undefined && !(await bootstrap(config, stopped))) return;
  const folder = await openProcessFolder({ ...config, process: config.name });
  const env = systemEnv(folder.log);
  for (const note of [...notes, ...(await bootstrapNotes(config))]) env.log.warn(note);
  warnOfSettings(config, env);
  const fatal = (why: unknown): void => {
    // A write that waits for disk space throws this only when the process stops. Its data is in the binlog, or was not acknowledged.
    if (why instanceof DiskFull) return env.log.warn('stopped before there was room on the disk', {});
    // Everything acknowledged is on disk; to go on with a broken invariant could lose it.
    if (isDamage(why)) suspectEngine(config.dataDir);
    folder.log.error('fatal', { why: why instanceof Error ? why.stack : String(why) });
    process.stderr.write(
      `talus: ${config.name} stops: ${why instanceof Error ? why.message : String(why)}\n`,
    );
    process.exit(2);
  };
  process.on('uncaughtException', fatal);
  process.on('unhandledRejection', fatal);
  const running = new NodeProcess(config, env, disk, fatal, folder.setLogLevel, startManager);
  try {
    await running.start(boot);
  } catch (why) {
    await folder.close();
    throw why;
  }
  env.log.info('node started', { port: running.ports.resp, clusterPort: running.ports.cluster });
  await stopped;
  env.log.info('node stops');
  await running.stop();
  await folder.close();
}

export function realDisk({ dataDir, poolBytes }: NodeConfig): NodeDisk {
  const options = { openFilesMax: openTablesMax(poolBytes), writeBufferBytes: writeBufferBytes(poolBytes) };
  return { files: nodeFiles(dataDir), engine: (env, fatal) => engineOf(dataDir, options, env, fatal) };
}

class NodeProcess {
  readonly ports: Ports;
  private readonly security: Security;
  private readonly endSecretFiles: () => void;
  private readonly endRenewals: () => void;
  private clientTls: ClientTls | undefined;
  private readonly servers: RespServer[] = [];
  private connectionId = 0;
  private node!: Node;
  private host!: EarlyHost;
  private http: OpsHttp | undefined;
  private peers: PeerServer | undefined;
  private transport: GrpcTransport | undefined;
  private placement: GrpcPlacementClient | undefined;
  /** The placement manager, if it runs inside this node. */
  private manager: Awaited<ReturnType<StartManager>> | undefined;
  private presence!: Presence;
  private activity!: ActivityReader;
  private readonly startedAtMs: number;
  private readonly own = ownProcess();
  private readonly queueBytesMax: ReturnType<typeof queueBytesMax>;

  constructor(
    private readonly config: NodeConfig,
    private readonly env: Env,
    private readonly disk: NodeDisk,
    private readonly fatal: (why: unknown) => void,
    private readonly setLogLevel: (level: NodeConfig['logLevel']) => void,
    private readonly startManager: StartManager | undefined,
  ) {
    this.ports = portsOf(config);
    this.queueBytesMax = queueBytesMax(nodeMemoryBytes(memoryLimits(), config.memoryPercent));
    this.security = securityOf(config);
    this.endSecretFiles = followSecretFiles(config, this.security, env);
    this.endRenewals = keepCertificate(config, env);
    this.startedAtMs = env.monotonicMs();
  }

  /** Starts the node. `last`: the previous start with this data folder. */
  async start(last: Boot | undefined): Promise<void> {
    const { config, env } = this;
    const figures = this.figures();
    const forFigures = { ...env, monotonicMs: awakeMs, latelyMs: latelyAwakeMs };
    const view = nodeView(
      () => this.node,
      config,
      figures,
      forFigures,
      ({ logLevel }) => this.setLogLevel(logLevel),
    );
    const disk = diskFigures(config.dataDir, awakeMs);
    this.activity = new ActivityReader({ view, figures, disk, monotonicMs: awakeMs, node: () => this.node });
    this.host = new EarlyHost(
      forFigures,
      view,
      await readTopology(nodeFiles(config.dataDir)),
      config.databases,
    );
    this.clientTls = followClientTls(config, env);
    const tls = this.clientTls?.current;
    for (const [port, kind] of [
      [this.ports.resp, 'plain'],
      [this.ports.cluster, 'cluster'],
    ] as const) {
      this.servers.push(await this.listen(port, kind, tls));
    }
    const late = { node: () => this.node, placement: () => this.placement };
    this.presence = await Presence.begin({ config, env, security: this.security, ...late }, last);
    const settings = settingsOf(config);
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
    const router = { ...settings.router, peerRequestBytesMax: this.queueBytesMax.peerRequests };
    const live = { ...settings, slot, snapshot, verify, router };
    this.node = await Node.open(this.world(), live, () => view, process.pid);
    this.host.node = this.node;
    this.manager = await this.startManager?.(await this.carrier(tls));
    this.http = await startNodeHttp(env, config.host, this.ports.http, this.node, figures);
    env.log.info('ports open', this.ports);
  }

  /** Stops the node: it reports that it is not ready, hands leaderships over, gives clients time to leave, and closes everything. */
  async stop(): Promise<void> {
    // Stay open this long even without connections: a load balancer sends new clients until it next calls /readyz.
    const noticedAtMs = this.env.monotonicMs() + this.config.drainNoticeMs;
    await this.node.resign(RESIGN_MS);
    const deadlineMs = this.env.monotonicMs() + this.config.drainTimeoutMs;
    const isNeeded = (nowMs: number): boolean =>
      nowMs < noticedAtMs || (this.connections() > 0 && nowMs < deadlineMs);
    while (isNeeded(this.env.monotonicMs())) {
      // Again, because an election or an earlier order may have made this node a leader once more.
      await this.node.resign(CONNECTIONS_LEFT_CHECK_MS);
      await pause(this.env, CONNECTIONS_LEFT_CHECK_MS);
    }
    // Connections are closed without a reply, like in Redis: clients connect to another node.
    const stopped = Promise.all(this.servers.map((server) => server.stop(1000)));
    this.node.router.forwarder.blocked.dropAll();
    await stopped;
    await this.manager?.close();
    await this.node.close();
    await this.presence.close();
    await this.peers?.close();
    await this.http?.close();
    this.endRenewals();
    this.endSecretFiles();
    this.clientTls?.stop();
  }

  private async carrier(clientCertificate: ManagerCarrier['clientCertificate']): Promise<ManagerCarrier> {
    const { env, security, node, disk } = this;
    return {
      ...{ env, security, slot: node.manager, clientCertificate },
      registrationKey: await registrationKey(disk.files, env.random),
      clusterId: () => node.clusterId,
      topology: () => node.publishedTopology().topology,
      isReachable: (nodeId) => nodeId === node.nodeId || node.isReachable(nodeId),
      exchangeAddresses: this.presence.exchangeAddresses,
      rollbackWarning: (nodeId) => (nodeId === node.nodeId ? this.presence.rollbackGuard.warning : ''),
    };
  }

  private world(): NodeWorld {
    const { config, disk, env, security } = this;
    return {
      env,
      files: disk.files,
      name: config.name,
      ...this.steadyEngine(),
      connectPeers: (identity) => this.connectPeers(identity),
      placement: (registrationKey, identity) => {
        this.placement = new GrpcPlacementClient({
          addresses: config.pm,
          leading: () => (this.node as Node | undefined)?.manager.leaderAddress,
          ...this.presence.placementOptions(),
          security,
          env,
          registrationKey,
          ...(identity === undefined ? {} : { identity }),
          address: addressOf(config),
          outdated: (why) => this.fatal(new Error(why)),
          activity: () => this.activity.take(),
        });
        return this.placement;
      },
      canConnect: async (host, port) => (await probePort(host, port)) === undefined,
      announcedManager: (nodeId, storedBoot) => this.presence.announcedManager(nodeId, storedBoot),
      rollbackGuard: this.presence.rollbackGuard,
      slowness: slownessBy(this.own),
      traces: this.traces(),
      fatal: this.fatal,
    };
  }

  private traces(): SpanSender | undefined {
    const { traceEndpoint: endpoint, tracePerThousand: perThousand, name } = this.config;
    if (endpoint === undefined) return undefined;
    return new SpanSender(this.env, { endpoint, perThousand, nodeName: name });
  }

  /** Wraps the engine, so that on a full disk it waits for room and is then reopened. `renewEngine` replaces it once; later it only reopens. */
  private steadyEngine(): EngineFolder {
    const { config, disk, env } = this;
    const folder = disk.engine(env, this.fatal);
    const steady = (open: () => Promise<Engine>): Promise<Engine> =>
      openSteadyEngine({
        env,
        open,
        freeBytes: () => disk.files.freeBytes(),
        roomBytes: Math.min(openingBytes(config.poolBytes), config.freeBytesMin * RESERVED_SHARE),
      });
    return {
      openEngine: () => steady(() => folder.openEngine()),
      renewEngine: () => {
        let open = (): Promise<Engine> => folder.renewEngine();
        return steady(() => {
          const now = open;
          open = () => folder.openEngine();
          return now();
        });
      },
    };
  }

  private async connectPeers(identity: Identity): Promise<PeerTransport> {
    const { config, security, presence } = this;
    const limits = transportLimits(this.queueBytesMax.peerStream);
    const transport = presence.connect(identity, limits, (why) => this.fatal(new Error(why)));
    this.transport = transport;
    // Peers connect while the node is still being opened, so `this.node` may be unset.
    const topology = (): Topology | undefined => (this.node as Node | undefined)?.publishedTopology().known;
    const slots = ledSlotsOf(() => this.node as Node | undefined);
    const followPm = (address: string, epoch: number): void => this.placement?.follow(address, epoch);
    const beginManager = config.manager
      ? (newer: Topology): Promise<void> => this.node.beginManager(newer)
      : undefined;
    const continuePass: ContinuePass = async (request) =>
      (this.node as Node | undefined)?.checker.continuePass(request);
    const { exchangeAddresses } = presence;
    const more = { transport, topology, slots, followPm, beginManager, continuePass, exchangeAddresses };
    this.peers = await startPeerServer({ host: config.host, port: this.ports.peer, security, ...more });
    return transport;
  }

  private async listen(port: number, kind: Port, tls: (() => TlsOptions) | undefined): Promise<RespServer> {
    const { config, env } = this;
    const { settings } = this.host.view;
    const server = new RespServer({
      host: config.host,
      port,
      get maxClients() {
        return settings.maxClients;
      },
      limits: {
        ...settingsOf(config).connection,
        get pushBytesMax() {
          return settings.subscriberOutputBufferMax;
        },
      },
      env,
      unreadBytesMax: Math.max(this.queueBytesMax.unreadReplies, config.clientOutputBufferMax),
      nextConnectionId: () => ++this.connectionId,
      writer: new ReplyWriter(),
      open: (connection) => this.open(connection, kind),
      ...(tls === undefined ? {} : { tls }),
    });
    await server.listen();
    return server;
  }

  private open(connection: Connection, kind: Port): RequestHandler {
    // EarlyHost stands in only until the node is open: later sessions use the node directly.
    const own = new ClientSession(this.host.node ?? this.host, connection, kind);
    const session = this.node?.router.tracer?.around(own) ?? own;
    const isRemote = !isLoopback(connection.remoteAddress.replace(/:\d+$/, ''));
    return this.host.view.settings.protectedMode && isRemote ? admitGuarded(session, this.host) : session;
  }

  private connections(): number {
    return this.servers.reduce((sum, server) => sum + server.connectionCount, 0);
  }

  private figures(): ProcessFigures {
    return {
      ...this.own,
      wallMs: () => this.env.wallMs(),
      ports: { plain: this.ports.resp, cluster: this.ports.cluster },
      connections: () => this.connections(),
      counters: () => {
        const all = this.servers.map((server) => server.counters());
        const sum = (of: keyof Counters): number => all.reduce((total, counters) => total + counters[of], 0);
        return {
          connectionsAccepted: sum('connectionsAccepted'),
          connectionsRejected: sum('connectionsRejected'),
          requests: sum('requests'),
          bytesReceived: sum('bytesReceived'),
          bytesSent: sum('bytesSent'),
        };
      },
      sent: () => this.transport?.figures ?? { messages: 0, frames: 0, bytes: 0 },
      uptimeSeconds: () => (this.env.monotonicMs() - this.startedAtMs) / 1000,
    };
  }
}
