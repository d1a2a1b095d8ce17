/**
 * `talus pm recover`: asks the nodes for their topologies and rebuilds the cluster's metadata from them, in a folder (or an etcd prefix) that holds
 * none. Rejects with one sentence for the operator, and has then written nothing.
 *
 * Every node that is known must answer, or be named in `--without`: one that doesn't may be the only one that knows the newest table.
 */

import { latestAtEachAddress } from '../cluster/addresses.js';
import type { NodeInfo, Topology } from '../cluster/topology.js';
import { AdminClient } from '../rpc/admin/admin-client.js';
import { callFailure } from '../rpc/grpc/grpc-client.js';
import { managerAddresses } from '../rpc/placement/manager-addresses.js';
import { hostPort, type Security, securityOf } from '../rpc/security/credentials.js';
import { beginManagerAt, topologyAt } from '../rpc/services/topology-service.js';
import { type Env, pause } from '../runtime/env.js';
import { openProcessFolder } from '../runtime/process.js';
import { systemEnv } from '../runtime/system-env.js';
import { invariant } from '../util/assert.js';
import { hashPassword } from '../util/password.js';
import { newId } from './catalog.js';
import type { PmConfig } from './config.js';
import { newestOf, recovered, withNewManager, withoutManager } from './initial-metadata.js';
import { CLUSTER_KEY, decodeState, METADATA_PREFIX, type State, stateWrites } from './model.js';
import type { MetadataStore } from './store.js';
import { openStore } from './stores/open.js';

export interface RecoverRequest {
  /** `host:port` of nodes' peer ports. One is enough: its topology names the others. */
  readonly fromNodes: readonly string[];
  /** Names or numbers of nodes that are lost for good. */
  readonly without: readonly string[];
}

/** How long the manager must be without a leader to count as lost: longer than an election takes. */
const LEADERLESS_MS = 10_000;
/** A leader that has lost its majority steps down within this time. */
const GIVES_UP_MS = 5000;
const ASK_MANAGER_MS = 2000;
const ASK_AGAIN_MS = 500;

export async function recover(config: PmConfig, desired: RecoverRequest): Promise<State> {
  const security = securityOf(config);
  const { dataDir, logTo, logLevel } = config;
  const folder = await openProcessFolder({ dataDir, logTo, logLevel, process: 'pm' });
  const env = systemEnv(folder.log);
  try {
    const { topology } = await askNodes(desired, security, env);
    const founded = recovered(withoutManager(topology), newId(env), env.wallMs());
    // Record the configured password as applied, as the lost PM had: otherwise it would replace one that an operator has set since.
    const { defaultTablePassword: password } = config;
    const applied = password !== undefined && { obeyedPasswordHash: await hashPassword(password) };
    const state = { ...founded, cluster: { ...founded.cluster, ...applied } };
    const store = await openStore(config, env);
    try {
      await writeMetadata(store, state);
    } finally {
      await store.close();
    }
    const { clusterId, epoch } = state.cluster;
    env.log.info('metadata founded anew from the nodes', { clusterId, epoch });
    return state;
  } finally {
    await folder.close();
  }
}

/**
 * Like `recover`, for nodes that carry the manager: one remaining node starts a new manager's slot alone, which then gets copies on the others.
 * Resolves as soon as that node has accepted the new topology.
 */
export async function recoverInNodes(
  desired: RecoverRequest,
  security: Security,
  env: Env,
): Promise<{ readonly node: NodeInfo; readonly topology: Topology }> {
  const { topology, reachable } = await askNodes(desired, security, env);
  await refuseLeadingManager(managerAddresses(topology.nodes), security, env);
  // A reinstalled machine has the name of the node that it replaced, so only silent nodes count as lost.
  const left = reachable.filter(({ managerPort }) => managerPort !== undefined);
  const node = left.find((one) => !isNamedIn(desired.without, one)) ?? left[0];
  if (node === undefined) throw new Error('no node that is left carries the manager (manager: true)');
  const next = withNewManager(topology, node.nodeId);
  await beginManagerAt(addressOf(node), next, security, env).catch((error: unknown) => {
    throw new Error(`${node.name}: ${callFailure(error)}`);
  });
  return { node, topology: next };
}

/**
 * Throws if a manager still leads: a second one would split the cluster. It waits out an election, and also a leader that has lost its majority but
 * not stepped down yet, as happens right after the other machines died.
 */
async function refuseLeadingManager(
  addresses: readonly string[],
  security: Security,
  env: Env,
): Promise<void> {
  const client = new AdminClient({ addresses, security, env, timeoutMs: ASK_MANAGER_MS });
  let ledAtMs: number | undefined;
  let leaderlessAtMs = env.monotonicMs();
  try {
    while (env.monotonicMs() - leaderlessAtMs < LEADERLESS_MS) {
      const leads = await hasLeader(client);
      const nowMs = env.monotonicMs();
      ledAtMs = leads ? (ledAtMs ?? nowMs) : undefined;
      if (ledAtMs !== undefined) leaderlessAtMs = nowMs;
      if (ledAtMs !== undefined && nowMs - ledAtMs >= GIVES_UP_MS)
        throw new Error('the placement manager leads: nothing is to be recovered');
      await pause(env, ASK_AGAIN_MS);
    }
  } finally {
    client.close();
  }
}

/** A manager answers reads without a leader, too, but then reports the risk `no-pm`. */
async function hasLeader(client: AdminClient): Promise<boolean> {
  const cluster = await client.getCluster().catch(() => undefined);
  return cluster?.risks?.some(({ kind }) => kind === 'no-pm') === false;
}

interface Survey {
  /** The newest topology that any node has. */
  readonly topology: Topology;
  readonly reachable: readonly NodeInfo[];
}

async function askNodes(desired: RecoverRequest, security: Security, env: Env): Promise<Survey> {
  const answers = new Map<string, Topology>();
  const failures = new Map<string, string>();
  const ask = async (address: string): Promise<void> => {
    await topologyAt(address, security, env).then(
      (topology) => answers.set(address, topology),
      (error: unknown) => failures.set(address, callFailure(error)),
    );
  };
  await Promise.all(desired.fromNodes.map(ask));
  for (;;) {
    if (answers.size === 0) {
      const [[address, why] = ['', '']] = failures;
      throw new Error(
        `no node answers: ${address}: ${why} (expected a node's peer-port, 9421 for the first)`,
      );
    }
    const newest = newestOf([...answers.values()]);
    const others = [...answers.values()].find(({ clusterId }) => clusterId !== newest.clusterId);
    if (others !== undefined)
      throw new Error(`the nodes belong to two clusters, ${newest.clusterId} and ${others.clusterId}`);
    const unheard = latestAtEachAddress(newest.nodes).filter((node) => !answers.has(addressOf(node)));
    const next = unheard.filter((node) => !failures.has(addressOf(node)));
    if (next.length === 0) {
      refuseMissing(unheard, failures, desired.without);
      const reachable = latestAtEachAddress(newest.nodes).filter((node) => answers.has(addressOf(node)));
      return { topology: newest, reachable };
    }
    await Promise.all(next.map((node) => ask(addressOf(node))));
  }
}

function refuseMissing(
  unheard: readonly NodeInfo[],
  failures: ReadonlyMap<string, string>,
  without: readonly string[],
): void {
  const missing = unheard.find((node) => !isNamedIn(without, node));
  if (missing === undefined) return;
  const { nodeId, name } = missing;
  const why = failures.get(addressOf(missing));
  throw new Error(
    `node ${nodeId} (${name}) at ${addressOf(missing)} doesn't answer (${why}) and may know of newer tables: ` +
      `start it, or give it up with --without ${name} if it is lost for good`,
  );
}

function isNamedIn(words: readonly string[], { nodeId, name }: NodeInfo): boolean {
  return [name, `${nodeId}`, `id:${nodeId}`].some((word) => words.includes(word));
}

function addressOf({ host, peerPort }: NodeInfo): string {
  return hostPort(host, peerPort);
}

/** Writes the cluster record last: without it the other records don't count, and a second attempt writes them again. */
export async function writeMetadata(store: MetadataStore, state: State): Promise<void> {
  const there = await store.list(METADATA_PREFIX);
  const before = decodeState(there.records);
  if (before?.cluster.move !== undefined)
    throw new Error('talus pm move has used this store: name an empty data-dir, or another prefix in etcd');
  if (before !== undefined && before.nodes.length + before.tables.length > 0) {
    const { clusterId } = before.cluster;
    throw new Error(
      `there is metadata of cluster ${clusterId} already, with ${before.nodes.length} nodes: start PM with it`,
    );
  }
  const [cluster, ...rest] = stateWrites(state);
  invariant(cluster?.key === CLUSTER_KEY, 'the record that makes the others count is not written last');
  for (const record of rest) await store.txn([], [record]);
  const revision = there.records.find(({ key }) => key === CLUSTER_KEY)?.revision ?? 0;
  const result = await store.txn([{ key: CLUSTER_KEY, revision }], [cluster]);
  if (result.kind === 'conflict')
    throw new Error('a PM has just written metadata here: stop it, and try again');
}
