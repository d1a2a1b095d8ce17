/**
 * A table that outgrows its slot: PM splits it under load, until no node has too much to do, and merges it when the load is gone. In every other world
 * a queue lies beside it, whose keys are used together: its slot is as busy, and stays whole.
 *
 * Minutes pass, so commands are few, and each takes long of its leader, as PM hears. While slots change, all clients hurry: what a change may lose or
 * tear apart shows then.
 */
import assert from 'node:assert/strict';
import type { TableInfo } from '../../src/cluster/topology.js';
import type { SplitBlockedReason } from '../../src/pm/slots/load-split-key.js';
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import { startCensus } from './census.js';
import { QUIET_WORLD } from './crash-script.js';
import type { Fate } from './history.js';
import { type ClientSettings, type Next, SimClient } from './sim-clients.js';
import { healed, inOrder, newWorkload, type RunOptions, type RunResult, runWorld } from './simulate.js';
import type { Floors, Scenario } from './swarm.js';
import { judgeUnits, startUnits } from './unit-clients.js';
import { type Command, textOf } from './workload.js';
import type { World } from './world.js';

const MINUTE_US = 60_000_000;
/** Of its leader's time, as PM hears. */
const COMMAND_MS = 280;
const HURRY_US = 500;
/** So that three clients would keep the event loops of 1.7 nodes at work. */
const PAUSE_US = 1_000_000;
/** Without load, and for what would take much of the nodes. */
const SELDOM_US = 2 * MINUTE_US;
const CHANGE_MS_MAX = 10_000;
const CLIENTS = 3;
const PIPELINE = 8;
const COUNTERS = 200;
const STILL_KEYS = 40;
const SLOTS_MAX = 8;
const QUEUE = 'queue';
/** Nothing fails here but by a fault of the program. */
export const GROWTH_FLOORS: Floors = { replies: 500, faults: 0, losingShare: 0 };

const { slot, binlog, ...node } = QUIET_WORLD.node;
const CALM: Scenario = {
  ...QUIET_WORLD,
  slots: 1,
  balanceLeaders: true,
  growth: { bytes: 0, ops: 0, busy: 0.5, slots: 100, commandMs: COMMAND_MS },
  lifeUs: 60 * MINUTE_US,
  bursts: [{ fromUs: 0, toUs: 60 * MINUTE_US, commandsUpTo: 1 }],
  workload: { ...QUIET_WORLD.workload, flushes: false },
  // Timers are slow, segments are long, and idle slots sleep.
  node: {
    ...node,
    tickMs: 100,
    nodeHeartbeat: { heartbeatMs: 1000, peerSilenceMs: 5000 },
    reportIntervalMs: 2000,
    binlog: { ...binlog, segmentBytes: 256 * 1024 },
    slot: {
      ...slot,
      raft: {
        ...slot.raft,
        electionTimeoutMs: 3000,
        heartbeatMs: 1000,
        leaseMs: 800,
        leaseMarginMs: 160,
        quiesceAfterMs: 3000,
      },
    },
  },
};

export function grow(seed: number, { say }: Pick<RunOptions, 'say'> = {}): Promise<RunResult> {
  const pace = new Pace();
  const units = {
    ...{ clients: 1, accounts: 3, lists: 2 },
    get pauseUsMax(): number {
      return pace.usMax(SELDOM_US);
    },
  };
  return runWorld({ seed, scenario: { ...CALM, units }, ...(say && { say }) }, (world) =>
    new Growth(world, pace).tell(),
  );
}

/** How much clients ask at once, and how long they pause at most: it changes while they work. */
class Pace {
  isHurried = false;
  isLoaded = true;

  usMax(calmUs: number): number {
    if (this.isHurried) return HURRY_US;
    return this.isLoaded ? calmUs : SELDOM_US;
  }

  client(calmUs: number, pipelineMax: number, table?: string): ClientSettings {
    const usMax = (): number => this.usMax(calmUs);
    const pipeline = (): number => (this.isHurried ? pipelineMax : 1);
    return {
      ...(table !== undefined && { table }),
      get pipeline() {
        return pipeline();
      },
      get thinkUsMax() {
        return usMax();
      },
    };
  }
}

class Growth {
  private isOver = false;
  /** By key. */
  private readonly counts = new Map<string, number>();
  private readonly rng: Random;
  private readonly hasQueue: boolean;

  constructor(
    private readonly world: World,
    private readonly pace: Pace,
  ) {
    this.rng = world.rng(50);
    this.hasQueue = this.rng.below(2) === 0;
  }

  async tell(): Promise<number> {
    const { world, pace, hasQueue } = this;
    await world.start();
    if (hasQueue) await this.startQueue();
    const goesOn = (): boolean => !this.isOver;
    const census = { client: pace.client(SELDOM_US, 1), keys: STILL_KEYS, isAlone: false, goesOn };
    this.addClients(CLIENTS, pace.client(hasQueue ? 2 * PAUSE_US : PAUSE_US, PIPELINE), () => this.count());
    world.clients.push(...(await startCensus(world, census)));
    const units = startUnits(world, world.scheduler.nowUs, goesOn);
    for (const client of world.clients) client.start();
    await this.pass('a slot for each node', 15, () => ledBy(world).every((led) => led > 0));
    if (hasQueue)
      await this.pass('a reason why the queue is whole', 3, () => reasonWhole(world) === 'keysUsedTogether');
    const laterUs = world.scheduler.nowUs + 2 * MINUTE_US;
    await this.pass('two minutes more', 3, () => world.scheduler.nowUs >= laterUs);
    const { slots } = tableOf(world);
    assert.ok(slots > 1 && slots <= SLOTS_MAX, `${slots} slots`);
    pace.isLoaded = false;
    await this.pass('one slot', 60, () => tableOf(world).slots === 1);
    this.isOver = true;
    await this.hurry('the clients to finish', () => world.clients.every(({ ended }) => ended));
    for (const fate of ['refused', 'unknown'])
      assert.equal(world.counters.get(`commands ${fate}`), undefined, fate);
    if (hasQueue) assert.equal(tableOf(world, QUEUE).slots, 1);
    await healed(world);
    await judgeUnits(world, units);
    const undecided = await inOrder(world, newWorkload(world, world.scenario));
    await this.judgeCounts();
    return undecided;
  }

  /** Lets minutes pass until it is so. While slots change, clients hurry. */
  private async pass(what: string, minutes: number, isSo: () => boolean): Promise<void> {
    const { world } = this;
    const { scheduler } = world;
    const limitUs = scheduler.nowUs + minutes * MINUTE_US;
    for (;;) {
      const isMet = await scheduler.runUntil(limitUs, () => isSo() || isChanging(world));
      if (!isMet) throw new Error(`no ${what} within ${minutes} minutes\n${world.describe()}`);
      if (!isChanging(world)) return;
      await this.hurry('slots to have changed', () => !isChanging(world) && world.allLed());
    }
  }

  private async hurry(what: string, isSo: () => boolean): Promise<void> {
    const { world, pace } = this;
    pace.isHurried = true;
    for (const client of world.clients) client.hurry();
    await world.wait(what, CHANGE_MS_MAX, isSo);
    pace.isHurried = false;
  }

  private addClients(count: number, settings: ClientSettings, ask: () => Command): void {
    const { world } = this;
    const next = (): Next => (this.isOver ? undefined : ask());
    for (let at = 0; at < count; at++) {
      const number = world.clients.length + 1;
      world.clients.push(new SimClient(number, 1 + (at % 3), world, world.rng(100 + number), settings, next));
    }
  }

  private async startQueue(): Promise<void> {
    const { world, pace } = this;
    const { manager } = world.placement.pm!;
    const made = manager.createTable({ name: QUEUE, slots: 1, mode: 'quorum' });
    await world.scheduler.settle(made, CHANGE_MS_MAX * 1000, 'a table for the queue');
    await world.wait('the queue to be led', CHANGE_MS_MAX, () => world.allLed());
    let job = 0;
    this.addClients(1, pace.client(PAUSE_US, 1, QUEUE), () => {
      const keys = ['waiting', 'active', 'done', `${++job}`];
      return { argv: ['MSET', ...keys.flatMap((key) => [`${QUEUE}:${key}`, `${job}`])], settle: () => {} };
    });
  }

  private count(): Command {
    const key = `count${this.rng.below(COUNTERS)}`;
    return { argv: ['INCR', key], settle: () => void this.counts.set(key, (this.counts.get(key) ?? 0) + 1) };
  }

  private async judgeCounts(): Promise<void> {
    const { world, counts } = this;
    const keys = [...counts.keys()];
    let found: readonly Reply[] | undefined;
    const settle = (_fate: Fate, reply: Reply | undefined): void => {
      if (reply?.kind === 'array') found = reply.items;
    };
    const next = (): Next => (found === undefined ? { argv: ['MGET', ...keys], settle } : undefined);
    const client = new SimClient(900, 2, world, world.rng(900), { pipeline: 1, thinkUsMax: HURRY_US }, next);
    client.start();
    await world.wait('all counts', CHANGE_MS_MAX, () => client.ended);
    assert.deepEqual(found!.map(textOf), [...counts.values()].map(String));
  }
}

function tableOf({ placement }: World, name = 'default'): TableInfo {
  return placement.pm!.manager.state().tables.find((table) => table.name === name)!;
}

/** Whether a node is splitting or merging slots now. */
function isChanging({ machines }: World): boolean {
  return machines.some(
    ({ node }) => node!['membershipReconciler']['splitMergeScheduler']['running'].size > 0,
  );
}

/** How many slots each node leads. */
function ledBy({ machines }: World): readonly number[] {
  return machines.map(({ node }) => [...node!.replicas.all].filter((slot) => slot.isLeader).length);
}

function reasonWhole(world: World): SplitBlockedReason | undefined {
  const table = tableOf(world, QUEUE);
  return world.placement.pm!.manager.autoSplitter.splitBlockedReason(table, table.groups[0]!.groupId);
}
