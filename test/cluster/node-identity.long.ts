/**
 * Checks that a node's identity is independent of its address. In a real cluster, random subsets of the nodes
 * get new addresses and ports, or are cloned, rolled back or reinstalled. After each event, every node must
 * serve every acknowledged write. Set `TALUS_TEST_SEED` to repeat a run.
 */
import assert from 'node:assert/strict';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { runTalus, talusOutput, withAdmin } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { callOnce, type Outcome } from '../../testkit/resp-client.js';

const WAIT_MS = 180_000;
const NODES = [1, 2, 3];
const PORTS = 6;
const ENDPOINTS_MAX = 30;

/** A loopback address and the first of `PORTS` ports. */
interface Endpoint {
  readonly host: string;
  readonly port: number;
}

class Machines extends NodeGroup {
  private readonly endpoints = new Map<number, Endpoint>();
  private readonly keys: string[] = [];
  private endpointsUsed = 0;

  static async start(t: TestContext): Promise<Machines> {
    const port = await freePorts(Array.from({ length: ENDPOINTS_MAX * PORTS }, (_, at) => at));
    const machines = new Machines(port);
    t.after(() => machines.stop());
    for (const node of NODES) machines.move(node);
    for (const node of NODES) machines.startNode(node, NODES, '--bootstrap');
    await machines.assertHealthy();
    return machines;
  }

  private constructor(private readonly firstPort: number) {
    super();
  }

  newEndpoint(): Endpoint {
    assert.ok(++this.endpointsUsed <= ENDPOINTS_MAX);
    return {
      host: `127.0.0.${this.endpointsUsed + 1}`,
      port: this.firstPort + (this.endpointsUsed - 1) * PORTS,
    };
  }

  move(node: number): void {
    this.endpoints.set(node, this.newEndpoint());
  }

  managerAddress(node: number): string {
    const { host, port } = this.endpoints.get(node)!;
    return `${host}:${port + 4}`;
  }

  args(node: number, dataDir: string, { host, port }: Endpoint, seeds: readonly number[]): readonly string[] {
    const ports = ['port', 'cluster-port', 'peer-port', 'http-port', 'manager-port'];
    return [
      ...['node', '--name', `node-${node}`, '--data-dir', dataDir, '--host', host, '--manager'],
      ...ports.flatMap((name, at) => [`--${name}`, `${port + at}`]),
      ...['--pm', seeds.map((seed) => this.managerAddress(seed)).join(','), '--default-table-slots', '2'],
    ];
  }

  /** Starts the node with only the addresses of `seeds`. */
  startNode(node: number, seeds: readonly number[], ...extraArgs: readonly string[]): void {
    this.start(node, [
      ...this.args(node, this.dataDir(node), this.endpoints.get(node)!, seeds),
      ...extraArgs,
    ]);
  }

  /**
   * Copies a running node's directory at one point in time. With `isBlockLevel`, the copy's files are
   * indistinguishable from the originals.
   */
  async snapshot(node: number, isBlockLevel: boolean): Promise<string> {
    const copy = `${this.dataDir(node)}-snapshot`;
    this.child(node).signal('SIGSTOP');
    const { code, stderr } = await run('cp', ['-a', this.dataDir(node), copy]);
    this.child(node).signal('SIGCONT');
    assert.equal(code, 0, stderr);
    const runs = await readRuns(copy);
    if (isBlockLevel)
      await writeFile(join(copy, 'runs.json'), JSON.stringify({ ...runs, bootFileId: undefined }));
    return copy;
  }

  async restore(node: number, snapshot: string): Promise<void> {
    await rm(this.dataDir(node), { recursive: true });
    await rename(snapshot, this.dataDir(node));
  }

  /** Writes until `witness` has stored a later run mark of `node` than the snapshot has. */
  async untilSeenBeyond(snapshot: string, witness: number): Promise<void> {
    const { nodeId } = JSON.parse(await readFile(join(snapshot, 'identity.json'), 'utf8'));
    const { tick } = (await readRuns(snapshot)).runs.at(-1)!;
    const isSeen = async (): Promise<boolean> => {
      await this.call(witness, ['SET', 'noise', '1']);
      const seen = (await readRuns(this.dataDir(witness))).peers[nodeId];
      return seen?.id === (await readRuns(snapshot)).runs.at(-1)!.id && seen.tick > tick;
    };
    assert.ok(await waitUntil(isSeen, WAIT_MS, 500));
  }

  /** Runs the commands until one fails, and returns the last outcome. */
  call(node: number, ...commands: readonly (readonly string[])[]): Promise<Outcome> {
    return callOnce(this.endpoints.get(node)!, 20_000, ...commands);
  }

  /** Writes a new key through `node`, and waits until `followers` followers have it. */
  async write(node: number, followers: number): Promise<void> {
    const key = `key-${this.keys.length}`;
    const isWritten = async (): Promise<boolean> => {
      const outcome = await this.call(node, ['SET', key, key], ['WAIT', `${followers}`, '5000']);
      return (
        outcome.kind === 'ok' && outcome.reply.kind === 'integer' && Number(outcome.reply.value) >= followers
      );
    };
    assert.ok(await waitUntil(isWritten, WAIT_MS, 500), `node-${node} does not accept writes`);
    this.keys.push(key);
  }

  async until(node: number, holds: (cluster: AdminCluster) => boolean): Promise<void> {
    let cluster: AdminCluster | undefined;
    const check = async (): Promise<boolean> => {
      cluster = await withAdmin(this.managerAddress(node), (admin) => admin.getCluster()).catch(
        () => undefined,
      );
      return cluster !== undefined && holds(cluster);
    };
    assert.ok(await waitUntil(check, WAIT_MS, 500), JSON.stringify(cluster));
  }

  /**
   * Checks that PM lists each process at its current address and reports no risks, and that each node serves
   * all keys.
   */
  async assertHealthy(): Promise<void> {
    const isListed = ({ nodes }: AdminCluster, node: number): boolean =>
      nodes.some(
        ({ alive, pid, host }) =>
          alive && pid === this.child(node).pid && host === this.endpoints.get(node)!.host,
      );
    await this.until(
      1,
      (cluster) => cluster.risks?.length === 0 && NODES.every((node) => isListed(cluster, node)),
    );
    for (const node of NODES) {
      await this.write(node, 2);
      const items = this.keys.map((text) => ({ kind: 'bulk', text }));
      assert.deepEqual(await this.call(node, ['MGET', ...this.keys]), {
        kind: 'ok',
        reply: { kind: 'array', items },
      });
    }
  }
}

interface RunMark {
  readonly id: string;
  readonly tick: number;
}

async function readRuns(
  dataDir: string,
): Promise<{ runs: RunMark[]; peers: Record<number, RunMark | undefined> }> {
  return JSON.parse(await readFile(join(dataDir, 'runs.json'), 'utf8'));
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  return items
    .map((item) => ({ item, rank: random.float() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
}

/** Each event affects the first `count` nodes of `order`. */
type Event = (machines: Machines, order: readonly number[], count: number, random: Random) => Promise<void>;

const move: Event = async (machines, order, count) => {
  const moving = order.slice(0, count);
  await machines.kill(moving);
  for (const node of moving) machines.move(node);
  for (const node of moving) machines.startNode(node, [order[2]!]);
};

const clone: Event = async (machines, order, count, random) => {
  for (const node of order.slice(0, count)) {
    const copy = await machines.snapshot(node, random.float() < 0.5);
    if (random.float() < 0.5) await forgetTopology(copy);
    await assertCloneRejected(machines, node, copy, order);
  }
};

/** Without its old address, a clone can be detected only by PM. */
async function forgetTopology(dataDir: string): Promise<void> {
  for (const name of ['topology.json', 'topology-changes'])
    await rm(join(dataDir, name), { recursive: true, force: true });
}

async function assertCloneRejected(
  machines: Machines,
  node: number,
  copy: string,
  seeds: readonly number[],
): Promise<void> {
  const { code, stderr } = await runTalus(...machines.args(node, copy, machines.newEndpoint(), seeds));
  assert.match(stderr, /is already running at .* clone/);
  assert.notEqual(code, 0);
  await rm(copy, { recursive: true });
}

/** The stall outlasts the keepalive timeout of the original's connections. */
const cloneStalled: Event = async (machines, order) => {
  const node = order[0]!;
  const copy = await machines.snapshot(node, true);
  machines.child(node).signal('SIGSTOP');
  const exit = runTalus(...machines.args(node, copy, machines.newEndpoint(), order));
  await setTimeout(12_000);
  machines.child(node).signal('SIGCONT');
  assert.match((await exit).stderr, /is already running at .* clone/);
  await rm(copy, { recursive: true });
};

/** The last node keeps its disk. It is started last, so the others have time to elect a leader without it. */
const rollBack: Event = async (machines, order, count, random) => {
  const victims = order.slice(0, Math.min(count, 2));
  const snapshots: string[] = [];
  for (const node of victims)
    snapshots.push(await machines.snapshot(node, victims.length === 1 && random.float() < 0.5));
  if (victims.length === 1) {
    await machines.untilSeenBeyond(snapshots[0]!, order[1]!);
    await machines.kill([order[1]!]);
  }
  await machines.write(order[2]!, victims.length);
  await machines.kill(NODES);
  for (const [at, node] of victims.entries()) await machines.restore(node, snapshots[at]!);
  for (const node of order.slice(0, 2)) machines.startNode(node, order);
  await machines.until(order[0]!, ({ risks }) => risks?.some(({ kind }) => kind === 'rolled-back') === true);
  await setTimeout(5000);
  machines.startNode(order[2]!, order);
};

/** Only a minority may lose its disk. */
const reinstall: Event = async (machines, [node, other], _count, random) => {
  const name = `node-${node}`;
  await machines.kill([node!]);
  await rm(machines.dataDir(node!), { recursive: true });
  if (random.float() < 0.5) machines.move(node!);
  machines.startNode(node!, [other!]);
  await machines.until(
    other!,
    ({ nodes }) =>
      nodes.filter((one) => one.name === name).length === 2 &&
      nodes.filter(({ alive }) => alive).length === 3,
  );
  const pm = ['--pm', machines.managerAddress(other!)];
  await talusOutput('node', 'replace', name, name, '--wait', ...pm);
  await talusOutput('node', 'remove', name, ...pm);
};

test('no write is lost when nodes are moved, cloned, rolled back and reinstalled', async (t) => {
  const seed = Number(process.env.TALUS_TEST_SEED ?? Date.now() % 100_000);
  const random = seededRandom(seed);
  const machines = await Machines.start(t);
  const any = (): number => 1 + (random.u32() % 3);
  const events: readonly (readonly [Event, number])[] = [
    [move, 3],
    [move, any()],
    [clone, any()],
    [cloneStalled, 1],
    [rollBack, 1],
    [rollBack, 2],
    [reinstall, 1],
  ];
  for (const [event, count] of shuffled(events, random)) {
    const order = shuffled(NODES, random);
    t.diagnostic(`seed ${seed}: ${event.name} ${order.slice(0, count)}`);
    await event(machines, order, count, random);
    await machines.assertHealthy();
  }
});

test('clones are rejected after the nodes have registered with a PM that had no leader', async (t) => {
  const machines = await Machines.start(t);
  await machines.kill(NODES);
  for (const node of NODES) machines.startNode(node, [node]);
  await machines.assertHealthy();
  for (const node of NODES) {
    const copy = await machines.snapshot(node, true);
    await forgetTopology(copy);
    await assertCloneRejected(machines, node, copy, NODES);
  }
  await machines.assertHealthy();
});

test('a rollback that could not be detected in time is reported, and the lost write is preserved in the binlog', async (t) => {
  const machines = await Machines.start(t);
  // Node 2 is down before the snapshot is taken, so it has seen nothing later.
  await machines.kill([2]);
  const snapshot = await machines.snapshot(3, true);
  const precious = async () => (await machines.call(1, ['SET', 'precious', '42'])).kind === 'ok';
  assert.ok(await waitUntil(precious, WAIT_MS, 500));
  await machines.untilSeenBeyond(snapshot, 1);
  // The commit index reaches the disk with later entries.
  for (let count = 0; count < 20; count++) assert.ok(await waitUntil(precious, WAIT_MS, 500));
  await machines.kill(NODES);
  await machines.restore(3, snapshot);
  for (const node of [2, 3]) machines.startNode(node, NODES);
  const isLost = async () => (await machines.call(2, ['SET', 'precious', 'other', 'NX'])).kind === 'ok';
  assert.ok(await waitUntil(isLost, WAIT_MS, 500));
  // The first election may reuse a term of node 1. After another one, the logs differ in their terms.
  await machines.kill([2, 3]);
  for (const node of [2, 3]) machines.startNode(node, NODES);
  assert.ok(await waitUntil(isLost, WAIT_MS, 500));
  const reports = ({ risks = [] }: AdminCluster): boolean =>
    risks.some(({ kind, text }) => kind === 'lost-writes' && /^table default: .* node-1 /.test(text)) &&
    risks.some(
      ({ kind, text }) => kind === 'rolled-back' && /^node-3 .* writes may have been lost/.test(text),
    );
  for (let starts = 0; starts < 2; starts++) {
    await machines.kill([1]);
    machines.startNode(1, NODES);
    await machines.until(2, (cluster) => cluster.nodes.every(({ alive }) => alive) && reports(cluster));
  }
  const dump = await runTalus('binlog', 'dump', machines.dataDir(1));
  assert.match(dump.stdout, /SET "?precious"? "?42/);
});
