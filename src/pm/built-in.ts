/**
 * The built-in placement manager (PM), which runs inside a data node so that a cluster needs neither a
 * separate PM process nor etcd. It is the same server as a standalone PM (`pm/server.ts`), but stores its
 * metadata in the metadata slot, a shard that the nodes replicate with Raft like any other
 * (`pm/stores/slot.ts`).
 *
 * In such a cluster every node runs a PM. The PM on the node that leads the metadata slot is the PM leader.
 * The others forward calls to the leader and redirect node sessions to it.
 */
import type { MetadataSlot } from '../cluster/metadata-slot.js';
import type { Topology } from '../cluster/topology.js';
import { TrustAgent } from '../join/rotation/trust-agent.js';
import type { ServerCertificate } from '../rpc/http/same-port-tls.js';
import { ownManagerAddress } from '../rpc/placement/manager-addresses.js';
import type { Security } from '../rpc/security/credentials.js';
import type { ExchangeHandler } from '../rpc/services/address-service.js';
import { announcePmAddress } from '../rpc/services/topology-service.js';
import type { Env } from '../runtime/env.js';
import { newId } from './catalog.js';
import { buildInitialState } from './initial-metadata.js';
import { type Pm, type ServerSettings, startPmServer } from './server.js';
import { createClusterView } from './services/trust.js';
import { SlotStore } from './stores/slot.js';

/** The settings that come from the node's configuration. */
export interface BuiltInPmSettings
  extends Omit<ServerSettings, 'port' | 'httpPort' | 'advertise' | 'bootstrapNodes'> {
  readonly dataDir: string;
  readonly tlsKeyFile?: string | undefined;
  readonly advertiseHost?: string | undefined;
  readonly bootstrap: boolean;
  readonly pm: readonly string[];
  readonly managerPort: number;
  readonly managerHttpPort?: number | undefined;
}

/** The services that the built-in PM needs from the node that runs it. */
export interface BuiltInPmDeps {
  readonly slot: MetadataSlot;
  readonly env: Env;
  readonly security: Security;
  /**
   * The certificate of the client port, if that port uses TLS. The HTTP port presents it, because browsers
   * are more likely to trust it than the cluster's internal certificate.
   */
  readonly clientCertificate: (() => ServerCertificate) | undefined;
  /** The key with which the node registers. */
  readonly registrationKey: string;
  /** Returns the cluster id, or an empty string if the node has not registered yet. */
  clusterId(): string;
  /** Returns the node's ID, or 0 if the node has not registered yet. */
  nodeId(): number;
  /** Returns the latest topology that the node knows. */
  topology(): Topology;
  isReachable(nodeId: number): boolean;
  readonly exchangeAddresses: ExchangeHandler;
  /** Returns the node's disk rollback warning if `nodeId` is its own id, and an empty string otherwise. */
  readonly rollbackWarning: (nodeId: number) => string;
}

/** Starts the built-in PM. Rejects with a one-line error if a port cannot be opened. */
export async function startBuiltInPm(settings: BuiltInPmSettings, node: BuiltInPmDeps): Promise<Pm> {
  const { slot, env, security, registrationKey } = node;
  const { managerPort: port, managerHttpPort: httpPort } = settings;
  const isReachable = (nodeId: number) => node.isReachable(nodeId);
  const clusterId = () => node.clusterId();
  const store = new SlotStore(slot, env);
  const advertise = ownManagerAddress(settings);
  // With `bootstrap`, the default table is created once all nodes listed in `pm` are up. Otherwise one node
  // is enough, and slots gain replicas as machines join.
  const bootstrapNodes = settings.bootstrap ? new Set(settings.pm).size : 1;
  const config = { ...settings, port, httpPort, advertise, bootstrapNodes };
  const initialState = () =>
    buildInitialState(node.topology(), { registrationKey, commitId: newId(env), nowMs: env.wallMs() });
  const cluster = createClusterView({
    ...{ clusterId, isReachable, nodeId: () => node.nodeId(), topology: () => node.topology() },
    usesBuiltInPm: () => slot.groupId !== undefined,
  });
  const trust = new TrustAgent({ files: settings, cluster, security, env });
  const deps = {
    trust,
    store,
    env,
    security,
    sendAddress: announcePmAddress,
    initialState,
    isReachable,
    clusterId,
    pmProcess: () => (slot.groupId === undefined ? slot.leaderAddress : undefined),
    exchangeAddresses: node.exchangeAddresses,
    httpCertificate: node.clientCertificate,
  };
  try {
    const pm = await startPmServer(config, deps);
    pm.manager.nodeRegistry.ownRollbackWarning = node.rollbackWarning;
    return {
      ...pm,
      close: () => {
        trust.stop();
        return pm.close();
      },
    };
  } catch (error) {
    trust.stop();
    await store.close();
    throw error;
  }
}
