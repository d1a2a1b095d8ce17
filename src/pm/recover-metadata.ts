/**
 * Disaster recovery for the metadata of the placement manager (PM), behind `talus pm recover`. Every node
 * saves the latest topology that it received, which lists the cluster's nodes, tables and replica placement.
 * This file collects those topologies, adds to the newest one the splits and merges that replicas have applied
 * since, and rebuilds the metadata from it in a directory or etcd prefix that has none. On failure it rejects
 * with a one-sentence message for the operator, and leaves no usable metadata behind.
 *
 * Every known node must either respond or be listed in `--without`, because a node that does not respond may
 * be the only one that knows about the newest table.
 */

import { latestAtEachAddress } from '../cluster/addresses.js';
import type { ReplicaRange } from '../cluster/replica-range.js';
import type { NodeInfo, Topology } from '../cluster/topology.js';
import { AdminClient } from '../rpc/admin/admin-client.js';
import { grpcErrorMessage } from '../rpc/grpc/grpc-client.js';
import { managerAddresses } from '../rpc/placement/manager-addresses.js';
import { hostPort, loadSecurityFromSettings, type Security } from '../rpc/security/credentials.js';
import { bootstrapManagerAt, fetchRanges, fetchTopology } from '../rpc/services/topology-service.js';
import { type Env, pause } from '../runtime/env.js';
import { openProcessDirectory } from '../runtime/process.js';
import { systemEnv } from '../runtime/system-env.js';
import { invariant } from '../util/assert.js';
import { hashPassword } from '../util/password.js';
import { plural } from '../util/plural.js';
import { newId } from './catalog.js';
import type { PmConfig } from './config.js';
import {
  buildRecoveredState,
  newestTopology,
  withNewManagerTable,
  withoutManagerTable,
} from './initial-metadata.js';
import { CLUSTER_KEY, decodeState, encodeState, METADATA_PREFIX, type State } from './model.js';
import { describeRangeMismatches, withReplicaLayout } from './slots/recovered-layout.js';
import type { MetadataStore } from './store.js';
import { openStore } from './stores/open.js';

export interface RecoverRequest {
  /** The peer addresses (`host:port`) of some nodes. One is enough, because its topology lists the others. */
  readonly fromNodes: readonly string[];
  /** The names or ids of nodes that are permanently lost. */
  readonly without: readonly string[];
  /** Called for each slot whose surviving replicas do not fit into the recovered table. */
  readonly warn: (text: string) => void;
}

/** How long PM must be without a leader to be considered lost. This is longer than an election takes. */
const LEADERLESS_MS = 10_000;
/** A leader that has lost quorum steps down within this time. */
const LEADER_STEP_DOWN_MS = 5000;
const PM_TIMEOUT_MS = 2000;
const POLL_MS = 500;

export async function recoverMetadata(config: PmConfig, request: RecoverRequest): Promise<State> {
  const security = loadSecurityFromSettings(config);
  const { dataDir, logTo, logLevel } = config;
  const directory = await openProcessDirectory({ dataDir, logTo, logLevel, process: 'pm' });
  const env = systemEnv(directory.log);
  try {
    const { topology } = await collectTopologies(request, security, env);
    const rebuilt = buildRecoveredState(withoutManagerTable(topology), newId(env), env.wallMs());
    // Record the configured password as already applied, as the lost PM had. Otherwise it would overwrite a
    // password that an operator has set since.
    const { defaultTablePassword: password } = config;
    const applied = password !== undefined && { obeyedPasswordHash: await hashPassword(password) };
    const state = { ...rebuilt, cluster: { ...rebuilt.cluster, ...applied } };
    const store = await openStore(config, env);
    try {
      await writeMetadata(store, state);
    } finally {
      await store.close();
    }
    const { clusterId, epoch } = state.cluster;
    env.log.info('rebuilt metadata from node topologies', { clusterId, epoch });
    return state;
  } finally {
    await directory.close();
  }
}

/**
 * Like `recoverMetadata`, but for a cluster whose nodes run the built-in PM and store its metadata in a
 * Raft-replicated slot. One surviving node starts a new metadata slot as its only voter, and the slot is then
 * replicated to the other nodes. Resolves as soon as that node has accepted the new topology.
 */
export async function recoverMetadataInNodes(
  request: RecoverRequest,
  security: Security,
  env: Env,
): Promise<{ readonly node: NodeInfo; readonly topology: Topology }> {
  const { topology, reachable } = await collectTopologies(request, security, env);
  await rejectIfPmHasLeader(managerAddresses(topology.nodes), security, env);
  // A reinstalled machine has the same name as the node that it replaced, so only nodes that do not respond
  // are considered lost.
  const candidates = reachable.filter(({ managerPort }) => managerPort !== undefined);
  const node = candidates.find((candidate) => !isListedIn(request.without, candidate)) ?? candidates[0];
  if (node === undefined)
    throw new Error('none of the surviving nodes runs the built-in placement manager (manager: true)');
  const next = withNewManagerTable(topology, node.nodeId);
  await bootstrapManagerAt(peerAddress(node), next, security, env).catch((error: unknown) => {
    throw new Error(`${node.name}: ${grpcErrorMessage(error)}`);
  });
  return { node, topology: next };
}

/**
 * Throws if a PM leader still exists, because a second one would cause a split brain. Waits long enough for
 * an election to finish, and for a leader that has just lost quorum to step down.
 */
async function rejectIfPmHasLeader(
  addresses: readonly string[],
  security: Security,
  env: Env,
): Promise<void> {
  const client = new AdminClient({ addresses, security, env, timeoutMs: PM_TIMEOUT_MS });
  let leaderSinceMs: number | undefined;
  let leaderlessSinceMs = env.monotonicMs();
  try {
    while (env.monotonicMs() - leaderlessSinceMs < LEADERLESS_MS) {
      const leaderExists = await hasLeader(client);
      const nowMs = env.monotonicMs();
      leaderSinceMs = leaderExists ? (leaderSinceMs ?? nowMs) : undefined;
      if (leaderSinceMs !== undefined) leaderlessSinceMs = nowMs;
      if (leaderSinceMs !== undefined && nowMs - leaderSinceMs >= LEADER_STEP_DOWN_MS)
        throw new Error('the placement manager has a leader, so its metadata does not need recovery');
      await pause(env, POLL_MS);
    }
  } finally {
    client.close();
  }
}

/**
 * Returns whether a PM leader exists. A PM serves reads even without a leader, but then reports the risk
 * `no-pm`.
 */
async function hasLeader(client: AdminClient): Promise<boolean> {
  const cluster = await client.getCluster().catch(() => undefined);
  return cluster?.risks?.some(({ kind }) => kind === 'no-pm') === false;
}

interface CollectedTopology {
  /** The newest topology that any node has, with the splits and merges that replicas have applied since. */
  readonly topology: Topology;
  readonly reachable: readonly NodeInfo[];
}

/**
 * Queries `fromNodes`, and then every node that the newest topology so far lists, until no node is left to
 * ask. Throws if the nodes belong to different clusters, or if a node that is not listed in `without` does
 * not respond.
 */
async function collectTopologies(
  request: RecoverRequest,
  security: Security,
  env: Env,
): Promise<CollectedTopology> {
  const topologies = new Map<string, Topology>();
  const ranges = new Map<string, readonly ReplicaRange[]>();
  const failures = new Map<string, string>();
  const queryNode = async (address: string): Promise<void> => {
    try {
      const topology = await fetchTopology(address, security, env);
      ranges.set(address, await fetchRanges(address, security, env));
      topologies.set(address, topology);
    } catch (error) {
      failures.set(address, grpcErrorMessage(error));
    }
  };
  await Promise.all(request.fromNodes.map(queryNode));
  for (;;) {
    if (topologies.size === 0) {
      const [[address, reason] = ['', '']] = failures;
      throw new Error(
        `no node responded: ${address}: ${reason} (--from-nodes expects a node's peer port, such as 9421 for the first node)`,
      );
    }
    const newest = newestTopology([...topologies.values()]);
    const foreign = [...topologies.values()].find(({ clusterId }) => clusterId !== newest.clusterId);
    if (foreign !== undefined)
      throw new Error(
        `the nodes belong to two different clusters, ${newest.clusterId} and ${foreign.clusterId}`,
      );
    const unresponsive = latestAtEachAddress(newest.nodes).filter(
      (node) => !topologies.has(peerAddress(node)),
    );
    const next = unresponsive.filter((node) => !failures.has(peerAddress(node)));
    if (next.length === 0) {
      rejectIfNodesMissing(unresponsive, failures, request.without);
      const reachable = latestAtEachAddress(newest.nodes).filter((node) => topologies.has(peerAddress(node)));
      const replicas = new Map(reachable.map((node) => [node.nodeId, ranges.get(peerAddress(node))!]));
      const topology = withReplicaLayout(newest, replicas);
      for (const text of describeRangeMismatches(topology, replicas)) request.warn(text);
      return { topology, reachable };
    }
    await Promise.all(next.map((node) => queryNode(peerAddress(node))));
  }
}

function rejectIfNodesMissing(
  unresponsive: readonly NodeInfo[],
  failures: ReadonlyMap<string, string>,
  without: readonly string[],
): void {
  const missing = unresponsive.find((node) => !isListedIn(without, node));
  if (missing === undefined) return;
  const { nodeId, name } = missing;
  const reason = failures.get(peerAddress(missing));
  throw new Error(
    `node ${nodeId} (${name}) at ${peerAddress(missing)} did not respond (${reason}) and may have newer metadata; ` +
      `start it, or pass --without ${name} if it is permanently lost`,
  );
}

function isListedIn(nodeRefs: readonly string[], { nodeId, name }: NodeInfo): boolean {
  return [name, `${nodeId}`, `id:${nodeId}`].some((nodeRef) => nodeRefs.includes(nodeRef));
}

function peerAddress({ host, peerPort }: NodeInfo): string {
  return hostPort(host, peerPort);
}

/**
 * Writes the rebuilt metadata to an empty store. The cluster record is written last. The other records are
 * ignored without it, so a second attempt can simply write them again.
 */
export async function writeMetadata(store: MetadataStore, state: State): Promise<void> {
  const existing = await store.list(METADATA_PREFIX);
  const before = decodeState(existing.records);
  if (before?.cluster.move !== undefined)
    throw new Error(
      'this metadata store was part of a migration (talus pm move); specify an empty data-dir or a different etcd prefix',
    );
  if (before !== undefined && before.nodes.length + before.tables.length > 0) {
    const { clusterId } = before.cluster;
    throw new Error(
      `this store already contains the metadata of cluster ${clusterId} (${plural(before.nodes.length, 'node')}); start PM with this store or, if it is outdated, specify an empty data-dir or a different etcd prefix`,
    );
  }
  const [cluster, ...otherWrites] = encodeState(state);
  invariant(
    cluster?.key === CLUSTER_KEY,
    'the cluster record must be the first encoded record, so that it can be written last',
  );
  for (const record of otherWrites) await store.txn([], [record]);
  const revision = existing.records.find(({ key }) => key === CLUSTER_KEY)?.revision ?? 0;
  const result = await store.txn([{ key: CLUSTER_KEY, revision }], [cluster]);
  if (result.kind === 'conflict')
    throw new Error('a running PM has just written metadata to this store; stop that PM and try again');
}
