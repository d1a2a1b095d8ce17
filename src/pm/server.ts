/**
 * The placement manager (PM) server. It wires together the metadata store, the manager, leader election, and
 * the gRPC and HTTP ports. A standalone PM (`pm/process.ts`), the built-in PM (`pm/built-in.ts`) and tests
 * all start it, each with its own store and environment.
 */

import { Server, type ServiceDefinition, type UntypedServiceImplementation } from '@grpc/grpc-js';
import type { managerSettings } from '../cluster/manager-settings.js';
import type { NodeInfo } from '../cluster/topology.js';
import type { TrustAgent } from '../join/rotation/trust-agent.js';
import { AdminClient } from '../rpc/admin/admin-client.js';
import { ADMIN_SERVICE, type AdminCluster, loadAdminProto } from '../rpc/admin/admin-wire.js';
import { moveService } from '../rpc/admin/move-client.js';
import { MESSAGE_BYTES_MAX } from '../rpc/grpc/grpc-client.js';
import { type GrpcListener, listenGrpc } from '../rpc/grpc/grpc-listener.js';
import { loadProto, serviceDefinition } from '../rpc/grpc/proto.js';
import { addReflection } from '../rpc/grpc/reflection.js';
import { type OpsHttp, type OpsHttpOptions, startOpsHttp } from '../rpc/http/ops-http.js';
import type { ServerCertificate } from '../rpc/http/same-port-tls.js';
import { canConnect } from '../rpc/net/port-probe.js';
import { managerAddresses, reachableHost } from '../rpc/placement/manager-addresses.js';
import { loadPlacementProto } from '../rpc/placement/placement-wire.js';
import { hostPort, isLoopback, type Security } from '../rpc/security/credentials.js';
import { type ExchangeHandler, exchangeAddresses, serveAddresses } from '../rpc/services/address-service.js';
import { restoreService } from '../rpc/services/restore-service.js';
import type { announcePmAddress } from '../rpc/services/topology-service.js';
import type { Env } from '../runtime/env.js';
import { hashPassword, verifyPassword } from '../util/password.js';
import type { PmConfig } from './config.js';
import { verifyHandler } from './consistency/verify-call.js';
import { createDashboardSite, type DashboardSite } from './dashboard/setup.js';
import { LeaderSearch, queryPmLeader } from './health/leader-search.js';
import { Leadership } from './leadership.js';
import { Manager, type ManagerOptions } from './manager.js';
import { comparableSettings, type MigrationServiceDeps, migrationHandlers } from './migration/service.js';
import type { ClusterRecord } from './model.js';
import { CloneGuard, type NodeProbes } from './nodes/clones.js';
import { compactHandler } from './nodes/compaction.js';
import { restoreHandlers } from './restore/service.js';
import { adminHandlers } from './services/admin.js';
import { CallDispatcher, READ } from './services/call-dispatcher.js';
import { serveGrpcHealth } from './services/grpc-health.js';
import { createHealth, type Health } from './services/health.js';
import { type InheritedSettings, type JoinFiles, JoinHandler, type JoinOptions } from './services/joins.js';
import { measureTable } from './services/measure-table.js';
import { type PlacementOptions, placementHandlers } from './services/placement.js';
import { serveTrust } from './services/trust.js';
import type { AutoSplitLimits } from './slots/auto-split.js';
import type { MetadataStore } from './store.js';

/**
 * The server's settings, taken from the configuration of a standalone PM or of the node that runs the
 * built-in PM.
 */
export type ServerSettings = Pick<
  PmConfig,
  | keyof ReturnType<typeof managerSettings>
  | 'host'
  | 'port'
  | 'httpPort'
  | 'advertise'
  | 'bootstrapNodes'
  | 'tlsCertFile'
  | keyof JoinFiles
> &
  InheritedSettings;

export interface PmDeps {
  readonly store: MetadataStore;
  readonly env: Env;
  readonly security: Security;
  readonly initialState?: ManagerOptions['initialState'];
  readonly isReachable?: ManagerOptions['isReachable'];
  /**
   * Returns the cluster id of the node that runs this built-in PM, or an empty string if the node has not
   * registered yet.
   */
  readonly clusterId?: () => string;
  /**
   * Returns the certificate that the HTTP port presents. Defaults to the process's gRPC certificate, if it
   * has one.
   */
  readonly httpCertificate?: (() => ServerCertificate) | undefined;
  readonly pmProcess?: MigrationServiceDeps['pmProcess'];
  /** Sends PM's address to a node that has no session with this PM. If absent, the address is not sent. */
  readonly sendAddress?: typeof announcePmAddress;
  /** The address exchange handler of the node that runs this built-in PM. */
  readonly exchangeAddresses?: ExchangeHandler;
  /** Rotates the credentials of the node that runs this built-in PM. */
  readonly trust?: TrustAgent;
}

export interface Pm {
  readonly manager: Manager;
  readonly leadership: Leadership;
  /** The port that was actually bound, which differs from the configuration if that specifies port 0. */
  readonly port: number;
  readonly httpPort: number;
  /** Resigns leadership, ends all sessions, and closes the ports and the store. */
  close(): Promise<void>;
}

const PLACEMENT_SERVICE = 'talus.placement.v1.PlacementService';
const STOP_TIMEOUT_MS = 2000;
/** Must be shorter than a new node's registration timeout, because the registration waits for this query. */
const QUERY_PM_TIMEOUT_MS = 1500;
const SERVER_OPTIONS = {
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
  'grpc.keepalive_time_ms': 5000,
  'grpc.keepalive_timeout_ms': 3000,
};

/**
 * Starts the server. Rejects with a one-line error if a port cannot be opened, in which case the caller must
 * close the store. Otherwise `Pm.close` closes the store.
 */
export async function startPmServer(config: ServerSettings, deps: PmDeps): Promise<Pm> {
  const { security } = deps;
  const server = new Server(SERVER_OPTIONS);
  // A second server on the same port handles joining nodes, which have no certificate yet
  // (`pm/services/joins.ts`).
  const joinServer = config.tlsCaKeyFile === undefined ? undefined : new Server();
  const { host } = config;
  const portName = "PM's gRPC port";
  const listener = await listenGrpc(server, {
    host,
    port: config.port,
    security,
    uncertified: joinServer,
    portName,
  });
  const { port } = listener;
  const address = config.advertise ?? hostPort(reachableHost(host), port);
  const { manager, leadership } = createManagerAndLeadership(config, deps, address);
  const health = createHealth(manager, leadership, () => ({ cluster: security.tls }));
  serveGrpcHealth(server, deps.env, [ADMIN_SERVICE, PLACEMENT_SERVICE], () => health.ready().ok);
  const { calls, site } = addServices({ server, joinServer }, config, deps, manager, leadership);
  if (deps.exchangeAddresses) serveAddresses(server, security, deps.exchangeAddresses);
  if (deps.trust) serveTrust(deps.trust, { server, uncertified: joinServer }, deps);
  const httpPort = config.httpPort ?? (config.port === 0 ? 0 : port + 1);
  const handleExtra: OpsHttpOptions['handleExtra'] = (request, response) =>
    site.http.tryHandle(request, response);
  const currentCertificate = (): ServerCertificate | undefined => deps.httpCertificate?.() ?? security.tls;
  const certificate = currentCertificate() && (() => currentCertificate()!);
  const http = await startOpsHttp({ host, port: httpPort, ...health, handleExtra, certificate }).catch(
    async (error: unknown) => {
      await listener.close();
      manager.close();
      await leadership.resign();
      throw portError(`${hostPort(config.host, httpPort)} (http-port)`, error);
    },
  );
  site.httpPort = http.port;
  const queryLeader = (other: string) => queryPmLeader(other, security, deps.env);
  const search = new LeaderSearch({ env: deps.env, leadership, catalog: manager.catalog, queryLeader });
  return {
    manager,
    leadership,
    port,
    httpPort: http.port,
    close: () => {
      search.close();
      return stop({ server, listener }, http, health, calls, { manager, leadership, deps });
    },
  };
}

function createManagerAndLeadership(
  config: ServerSettings,
  { store, env, security, sendAddress, initialState, isReachable }: PmDeps,
  address: string,
): { readonly manager: Manager; readonly leadership: Leadership } {
  // The manager and the leadership refer to each other. This is safe because the store never calls back
  // synchronously, so both exist by the first callback.
  const refs: { leadership?: Leadership } = {};
  const manager = new Manager({
    store,
    env,
    hashPassword,
    verifyPassword,
    fence: () => refs.leadership?.fence(),
    ...{ initialState, isReachable },
    bootstrapNodes: config.bootstrapNodes,
    defaultTable: {
      slots: config.defaultTableSlots,
      replicas: config.defaultTableReplicas,
      ...(config.defaultTablePassword === undefined ? {} : { password: config.defaultTablePassword }),
    },
    balanceLeaders: config.balanceLeaders,
    spreadLeaders: config.spreadLeaders,
    replaceAfterMs: config.replaceAfterSeconds * 1000,
    autoSplitLimits: toAutoSplitLimits(config),
    unavailableReason: () => refs.leadership?.unavailableReason,
    otherLeader: () => refs.leadership?.otherLeader,
    leadingAddress: () => refs.leadership?.leadingAddress,
    queryPm: (address) => fetchCluster(address, security, env),
    ...(sendAddress && {
      sendAddress: ({ host, peerPort }: NodeInfo, { clusterId, epoch }: ClusterRecord) =>
        sendAddress(hostPort(host, peerPort), { address, clusterId, epoch }, security, env),
    }),
    preferredLeader: config.preferredLeader,
  });
  const leadership = new Leadership({
    store,
    env,
    address,
    initialize: () => manager.initialize(),
    onChange: () => {
      const other = leadership.otherLeader;
      if (other !== undefined) manager.nodeRegistry.endAllSessions(`the PM leader is now at ${other}`);
    },
  });
  refs.leadership = leadership;
  return { manager, leadership };
}

export function toAutoSplitLimits(config: ServerSettings): AutoSplitLimits {
  // Splitting a hot slot helps only if the two halves can get different leaders.
  const balancesLeaders = config.balanceLeaders && config.preferredLeader === undefined;
  return {
    bytes: config.splitBytes,
    ops: config.splitOps,
    busy: balancesLeaders ? config.splitBusy / 100 : 0,
    slots: config.splitSlotsMax,
  };
}

async function fetchCluster(address: string, security: Security, env: Env): Promise<AdminCluster> {
  const client = new AdminClient({ addresses: [address], security, env, timeoutMs: QUERY_PM_TIMEOUT_MS });
  try {
    return await client.getCluster();
  } finally {
    client.close();
  }
}

function addServices(
  { server, joinServer }: { readonly server: Server; readonly joinServer: Server | undefined },
  config: ServerSettings,
  { env, security, pmProcess, trust, clusterId = () => manager.state().cluster.clusterId }: PmDeps,
  manager: Manager,
  leadership: Leadership,
): { readonly calls: readonly CallDispatcher[]; readonly site: DashboardSite } {
  const [adminProto, placementProto] = [loadAdminProto(), loadPlacementProto()];
  const otherLeader = (): string | undefined => leadership.otherLeader;
  const service = serviceDefinition(adminProto, ADMIN_SERVICE);
  const tokenRequired = config.adminTokenRequired || !isLoopback(config.host);
  const admin = new CallDispatcher({ service, security, env, tokenRequired, otherLeader });
  const site = createDashboardSite({
    ...{ config, env, security, manager, leadership, service, tokenRequired, calls: admin },
    handlers: adminHandlers(manager, admin),
  });
  const streams = { env, security, manager, service, calls: admin, otherLeader };
  server.addService(service, {
    ...site.handlers,
    Verify: verifyHandler(streams),
    Compact: compactHandler(streams),
    MeasureTable: admin.unary('MeasureTable', READ, ({ name }: { name: string }) =>
      measureTable(streams, name),
    ),
  });
  const placementDefinition = serviceDefinition(placementProto, PLACEMENT_SERVICE);
  const nodeCallOptions = { security, env, tokenRequired: true, otherLeader };
  const placement = new CallDispatcher({ ...nodeCallOptions, service: placementDefinition });
  const onActivity: PlacementOptions['onActivity'] = (nodeId, activity) => {
    manager.nodeRegistry.noteLoads(nodeId, activity);
    site.dashboard.recordActivity(nodeId, activity);
  };
  const identify: NodeProbes['identify'] = (address, request, timeoutMs) =>
    exchangeAddresses(address, { security, env }, request, timeoutMs);
  const sessions = placementHandlers({
    manager,
    calls: placement,
    otherLeader,
    isLeaderless: () => leadership.unavailableReason !== undefined,
    clusterId,
    onActivity,
    cloneGuard: new CloneGuard(env, { identify, canConnect }),
  });
  server.addService(placementDefinition, sessions);
  const dispatchers = [admin, placement];
  const serve = (
    definition: ServiceDefinition,
    handlers: (calls: CallDispatcher) => UntypedServiceImplementation,
  ): void => {
    dispatchers.push(new CallDispatcher({ ...nodeCallOptions, service: definition }));
    server.addService(definition, handlers(dispatchers.at(-1)!));
  };
  const settings = comparableSettings(config);
  serve(moveService(), (calls) =>
    migrationHandlers({ migration: manager.migration, calls, settings, pmProcess }),
  );
  serve(restoreService(), (calls) => restoreHandlers(manager, calls));
  addReflection(server, adminProto, placementProto, loadProto('grpc/health/v1/health.proto'));
  if (joinServer === undefined) return { calls: dispatchers, site };
  const joins = new JoinHandler({
    ...{ security, env, otherLeader, files: config },
    isRotating: trust && (() => trust.isRotating()),
    ...joinCallbacks(manager),
  });
  joins.serveOn(server, joinServer);
  return { calls: [...dispatchers, joins.calls], site };
}

function joinCallbacks(manager: Manager): Pick<JoinOptions, 'members' | 'managers'> {
  return {
    members: () => ({
      nodes: manager.state().nodes,
      isLivenessKnown: !manager.isAwaitingReports && manager.risks().every(({ kind }) => kind !== 'no-pm'),
      isAlive: (nodeId) => manager.nodeRegistry.isAlive(nodeId),
    }),
    managers: () => managerAddresses(manager.state().nodes),
  };
}

async function stop(
  { server, listener }: { readonly server: Server; readonly listener: GrpcListener },
  http: OpsHttp,
  health: Health,
  calls: readonly CallDispatcher[],
  { manager, leadership, deps }: { manager: Manager; leadership: Leadership; deps: PmDeps },
): Promise<void> {
  health.drain();
  await leadership
    .resign()
    .catch((error: unknown) => deps.env.log.warn('failed to resign PM leadership', { why: String(error) }));
  manager.close();
  await stopGrpcServer(server, deps.env);
  await listener.close();
  for (const channel of calls) channel.close();
  await http.close();
  await deps.store.close();
}

/** Waits for running calls to finish, and aborts those that take longer than `STOP_TIMEOUT_MS`. */
function stopGrpcServer(server: Server, env: Env): Promise<void> {
  return new Promise((resolve) => {
    const timer = env.after(STOP_TIMEOUT_MS, () => server.forceShutdown());
    server.tryShutdown(() => {
      timer.cancel();
      resolve();
    });
  });
}

function portError(address: string, error: unknown): Error {
  const message = error instanceof Error ? error.message : String(error);
  const reason = message.includes('EADDRINUSE')
    ? 'is in use by another process'
    : `could not be bound: ${message}`;
  return new Error(`${address} ${reason}`);
}
