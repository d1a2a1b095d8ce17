/**
 * The manager that a node carries: the server of a PM process (server.ts) on the node's own slot (stores/slot.ts).
 *
 * Each node of such a cluster has one. It is the leading PM while its node leads the manager's slot. Otherwise it forwards calls to the leading one,
 * and redirects nodes' sessions there.
 */
import type { MetadataSlot } from '../cluster/metadata-slot.js';
import type { Topology } from '../cluster/topology.js';
import type { ServerCertificate } from '../rpc/http/same-port-tls.js';
import { ownManagerAddress } from '../rpc/placement/manager-addresses.js';
import type { Security } from '../rpc/security/credentials.js';
import type { ExchangeHandler } from '../rpc/services/address-service.js';
import { announcePmAddress } from '../rpc/services/topology-service.js';
import type { Env } from '../runtime/env.js';
import { newId } from './catalog.js';
import { buildInitialState } from './initial-metadata.js';
import { type Pm, type ServerSettings, startPmServer } from './server.js';
import { SlotStore } from './stores/slot.js';

/** The settings that come from the node's configuration. */
export interface BuiltInPmSettings
  extends Omit<ServerSettings, 'port' | 'httpPort' | 'advertise' | 'bootstrapNodes'> {
  readonly advertiseHost?: string | undefined;
  readonly bootstrap: boolean;
  readonly pm: readonly string[];
  readonly managerPort: number;
  readonly managerHttpPort?: number | undefined;
}

/** The node that carries the manager, as the manager sees it. */
export interface BuiltInPmDeps {
  readonly slot: MetadataSlot;
  readonly env: Env;
  readonly security: Security;
  /** The certificate of the client port, if that uses TLS. The HTTP port shows it: browsers are more likely to trust it than the cluster's own. */
  readonly clientCertificate: (() => ServerCertificate) | undefined;
  /** The key that the node registers with. */
  readonly registrationKey: string;
  /** Empty before the node has registered. */
  clusterId(): string;
  /** The newest topology that the node knows. */
  topology(): Topology;
  isReachable(nodeId: number): boolean;
  readonly exchangeAddresses: ExchangeHandler;
  /** The node's warning about a rollback of its disk, if `nodeId` is its own; else empty. */
  readonly rollbackWarning: (nodeId: number) => string;
}

/** Rejects with a one-line Error when a port can't be opened. */
export async function startBuiltInPm(settings: BuiltInPmSettings, node: BuiltInPmDeps): Promise<Pm> {
  const { slot, env, security, registrationKey } = node;
  const { managerPort: port, managerHttpPort: httpPort } = settings;
  const isReachable = (nodeId: number) => node.isReachable(nodeId);
  const clusterId = () => node.clusterId();
  const store = new SlotStore(slot, env);
  const advertise = ownManagerAddress(settings);
  // With `bootstrap`, table default waits for all nodes listed in `pm`. Otherwise one is enough: slots get more copies as machines join.
  const bootstrapNodes = settings.bootstrap ? new Set(settings.pm).size : 1;
  const config = { ...settings, port, httpPort, advertise, bootstrapNodes };
  const initialState = () =>
    buildInitialState(node.topology(), { registrationKey, commitId: newId(env), nowMs: env.wallMs() });
  const deps = {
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
    return pm;
  } catch (error) {
    await store.close();
    throw error;
  }
}
