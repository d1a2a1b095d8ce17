/**
 * The matrix of one-way and single-port network failures in a three-node cluster, and what each health signal
 * must report during them. The simulator (test/sim/health.test.ts) and real firewalls
 * (network-health.long.ts) run the same checks.
 */
import assert from 'node:assert/strict';
import type { Overview } from '../../src/pm/dashboard/wire.js';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';

export const NODE_IDS = [1, 2, 3] as const;

/**
 * Connections from one node to a port of another fail. `packets`: all packets in this direction are dropped,
 * which breaks both directions.
 */
export interface Block {
  readonly port: 'peer' | 'manager' | 'packets';
  readonly from: number;
  readonly to: number;
}

export interface NetworkFault {
  readonly name: string;
  /** `one` and `other` are different nodes. */
  blocks(one: number, other: number): readonly Block[];
}

type Links = (one: number, other: number) => readonly (readonly [from: number, to: number])[];

const othersOf = (one: number): number[] => NODE_IDS.filter((nodeId) => nodeId !== one);

const SHAPES: Readonly<Record<string, Links>> = {
  'into one node': (one) => othersOf(one).map((other) => [other, one]),
  'out of one node': (one) => othersOf(one).map((other) => [one, other]),
  'from one node to another': (one, other) => [[one, other]],
  'between two nodes': (one, other) => [
    [one, other],
    [other, one],
  ],
  'between all nodes': () => NODE_IDS.flatMap((one) => othersOf(one).map((other) => [one, other] as const)),
};

export const NETWORK_FAULTS: readonly NetworkFault[] = (['peer', 'manager', 'packets'] as const).flatMap(
  (port) =>
    Object.entries(SHAPES).map(([shape, links]) => ({
      name: `${port === 'packets' ? 'packets are dropped' : `the ${port} port is blocked`} ${shape}`,
      blocks: (one: number, other: number) => links(one, other).map(([from, to]) => ({ port, from, to })),
    })),
);

export function canConnect(
  blocks: readonly Block[],
  port: 'peer' | 'manager',
  from: number,
  to: number,
): boolean {
  return !blocks.some(
    (block) =>
      (block.from === from && block.to === to && (block.port === port || block.port === 'packets')) ||
      (block.from === to && block.to === from && block.port === 'packets'),
  );
}

export function areLinked(blocks: readonly Block[], one: number, other: number): boolean {
  return canConnect(blocks, 'peer', one, other) && canConnect(blocks, 'peer', other, one);
}

/** The values of metrics by name. */
export type Metrics = ReadonlyMap<string, number>;

export function parseMetrics(text: string): Metrics {
  return new Map(
    [...text.matchAll(/^(talus_\w+) (\S+)$/gm)].map(([, name, value]) => [name!, Number(value)]),
  );
}

export interface Signals {
  /** Keyed by node ID. */
  readonly nodes: ReadonlyMap<number, { readonly isReady: boolean; readonly metrics: Metrics }>;
  /** The signals of the PM leader, or undefined if there is no leader. */
  readonly manager: ManagerSignals | undefined;
}

export interface ManagerSignals {
  readonly nodeId: number;
  readonly status: AdminCluster;
  readonly dashboard: Overview;
  readonly metrics: Metrics;
}

/**
 * Throws unless every signal matches the network. With no blocks, that means that all of them report a
 * healthy cluster.
 */
export function assertSignalsMatchNetwork(blocks: readonly Block[], { nodes, manager }: Signals): void {
  const hasQuorum = NODE_IDS.some((one) => othersOf(one).some((other) => areLinked(blocks, one, other)));
  assert.equal(manager !== undefined, hasQuorum, 'PM has a leader if two nodes can reach each other');
  const leaders = [...nodes].flatMap(([nodeId, { metrics }]) =>
    metrics.get('talus_slots_led') ? [nodeId] : [],
  );
  for (const [nodeId, { isReady, metrics }] of nodes) {
    const linked = othersOf(nodeId).filter((other) => areLinked(blocks, nodeId, other));
    const blockedManagers = linked.filter((other) => !canConnect(blocks, 'manager', nodeId, other));
    const reachesAllLeaders = hasQuorum && leaders.every((leader) => areLinked(blocks, nodeId, leader));
    assert.equal(isReady, reachesAllLeaders, `readiness of node ${nodeId}; slots are led by ${leaders}`);
    assert.equal(metrics.get('talus_ready'), Number(isReady));
    assert.equal(metrics.get('talus_peers_unreachable'), 2 - linked.length, `peers of node ${nodeId}`);
    assert.equal(metrics.get('talus_manager_ports_unreachable'), blockedManagers.length);
    if (manager === undefined) continue;
    const hasSession = canConnect(blocks, 'manager', nodeId, manager.nodeId);
    // A node that cannot reach any other node opens a session with its own built-in PM.
    if (!hasSession && linked.length === 0) continue;
    assert.equal(metrics.get('talus_placement_up'), Number(hasSession), `session of node ${nodeId}`);
  }
  if (manager === undefined) return;
  assertNodes(blocks, manager);
  assertSlots(blocks, manager);
  assertRisks(blocks, manager);
}

function stateOf(blocks: readonly Block[], manager: number, nodeId: number): 'up' | 'disconnected' | 'down' {
  const hasSession = (one: number): boolean => canConnect(blocks, 'manager', one, manager);
  if (hasSession(nodeId)) return 'up';
  return othersOf(nodeId).some((other) => hasSession(other) && areLinked(blocks, other, nodeId))
    ? 'disconnected'
    : 'down';
}

function assertNodes(blocks: readonly Block[], { nodeId, status, dashboard, metrics }: ManagerSignals): void {
  const expected = NODE_IDS.map((one) => stateOf(blocks, nodeId, one));
  const reported = status.nodes.map(({ alive, disconnected }) =>
    alive ? 'up' : disconnected ? 'disconnected' : 'down',
  );
  assert.deepEqual(reported, expected);
  assert.deepEqual(
    NODE_IDS.map((one) => dashboard.nodes.find((node) => node.nodeId === one)?.state),
    expected,
  );
  assert.equal(metrics.get('talus_pm_nodes_alive'), expected.filter((state) => state === 'up').length);
  assert.equal(
    metrics.get('talus_pm_nodes_disconnected'),
    expected.filter((state) => state === 'disconnected').length,
  );
}

function assertSlots(blocks: readonly Block[], { nodeId, status, metrics }: ManagerSignals): void {
  const partitionedFrom = (leader: number): number[] =>
    NODE_IDS.filter((one) => !areLinked(blocks, leader, one));
  let underReplicated = partitionedFrom(nodeId).length > 0 ? 1 : 0;
  for (const { slot, leaderNodeId, missingNodeIds = [] } of status.tables[0]!.slotList) {
    assert.notEqual(leaderNodeId, 0, `slot ${slot} has a leader`);
    assert.deepEqual(missingNodeIds, partitionedFrom(leaderNodeId), `replicas that slot ${slot} lacks`);
    if (missingNodeIds.length > 0) underReplicated++;
  }
  assert.equal(metrics.get('talus_pm_slots_leaderless'), 0);
  assert.equal(metrics.get('talus_pm_slots_short'), underReplicated);
  assert.equal(
    status.risks!.some(({ kind }) => kind === 'few-copies'),
    underReplicated > 0,
  );
}

function assertRisks(blocks: readonly Block[], { nodeId, status, dashboard }: ManagerSignals): void {
  const texts = status.risks!.map(({ text }) => text);
  assert.equal(texts.length > 0, blocks.length > 0, `risks: ${texts.join('\n')}`);
  const onDashboard = dashboard.risks.filter(({ kind }) => kind !== 'errors').map(({ text }) => text);
  assert.deepEqual(onDashboard, texts);
  for (const port of ['peer', 'manager'] as const)
    for (const from of status.nodes)
      for (const to of status.nodes) {
        const sentence = new RegExp(
          `\\(${from.nodeId}\\).* cannot connect to the ${port} port of .*\\(${to.nodeId}\\) at `,
        );
        const isObservable =
          from.alive &&
          stateOf(blocks, nodeId, to.nodeId) !== 'down' &&
          (port === 'peer' || areLinked(blocks, from.nodeId, to.nodeId));
        assert.equal(
          texts.some((text) => sentence.test(text)),
          isObservable && !canConnect(blocks, port, from.nodeId, to.nodeId),
          `the ${port} port of node ${to.nodeId}, from node ${from.nodeId}: ${texts.join('\n')}`,
        );
      }
}
