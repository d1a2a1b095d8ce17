/**
 * Auto-split scenario (`npm run sim -- --growth`). PM must split a table under load until no node is
 * overloaded, and merge it again when the load ends. Half of the seeds add a queue table whose keys are
 * always used together; its slot is just as busy, but must not be split.
 *
 * The scenario covers many virtual minutes, so it sends few commands and reports each one to PM as expensive.
 * During a split or merge, all clients send at full speed to expose lost or partially applied writes.
 */
import assert from 'node:assert/strict';
import type { TableInfo } from '../../src/cluster/topology.js';
import type { SplitBlockedReason } from '../../src/pm/slots/load-split-key.js';
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { Outcome } from './history.js';
import { startKeyCountClients } from './key-count-workload.js';
import type { CoverageMinimums, Scenario } from './scenario.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import {
  healAndConverge,
  newWorkload,
  type RunOptions,
  type RunResult,
  runSimulation,
  verifyFinalState,
} from './simulate.js';
import { checkTxns, startTxnClients } from './txn-clients.js';
import { type Command, textOf } from './workload.js';

const MINUTE_US = 60_000_000;
/** Leader time per command, as reported to PM. */
const COMMAND_MS = 280;
const BURST_PAUSE_US = 500;
/** With this pause, three clients would saturate the event loops of 1.7 nodes. */
const PAUSE_US = 1_000_000;
/** Pause of idle clients, and of clients whose commands are expensive. */
const IDLE_PAUSE_US = 2 * MINUTE_US;
const CHANGE_MS_MAX = 10_000;
const CLIENTS = 3;
const PIPELINE = 8;
const COUNTERS = 200;
const STATIC_KEYS = 40;
const SLOTS_MAX = 8;
const QUEUE = 'queue';
/** This scenario injects no faults. */
export const AUTO_SPLIT_MINIMUMS: CoverageMinimums = { replies: 500, faults: 0, dataLossFraction: 0 };

const { slot, binlog, ...node } = FAULT_FREE_SCENARIO.node;
const SCENARIO: Scenario = {
  ...FAULT_FREE_SCENARIO,
  slots: 1,
  balanceLeaders: true,
  spreadLeaders: false,
  autoSplit: { bytes: 0, ops: 0, busy: 0.5, slots: 100, commandMs: COMMAND_MS },
  runDurationUs: 60 * MINUTE_US,
  bursts: [{ fromUs: 0, toUs: 60 * MINUTE_US, commandsUpTo: 1 }],
  workload: { ...FAULT_FREE_SCENARIO.workload, flushes: false },
  // Use slow timers and large segments, and let idle slots quiesce.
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

export function simulateAutoSplit(
  seed: number,
  { logLine }: Pick<RunOptions, 'logLine'> = {},
): Promise<RunResult> {
  const pace = new Pace();
  const distTxns = {
    ...{ clients: 1, accounts: 3, lists: 2 },
    get pauseUsMax(): number {
      return pace.usMax(IDLE_PAUSE_US);
    },
  };
  return runSimulation({ seed, scenario: { ...SCENARIO, distTxns }, ...(logLine && { logLine }) }, (sim) =>
    new AutoSplitScenario(sim, pace).run(),
  );
}

/** The clients' pipeline depth and maximum pause, which change during the run. */
class Pace {
  isBursting = false;
  isLoaded = true;

  usMax(normalUs: number): number {
    if (this.isBursting) return BURST_PAUSE_US;
    return this.isLoaded ? normalUs : IDLE_PAUSE_US;
  }

  client(normalUs: number, pipelineMax: number, table?: string): ClientSettings {
    const usMax = (): number => this.usMax(normalUs);
    const pipeline = (): number => (this.isBursting ? pipelineMax : 1);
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

class AutoSplitScenario {
  private isOver = false;
  /** Expected counter values, by key. */
  private readonly counts = new Map<string, number>();
  private readonly rng: Random;
  private readonly hasQueue: boolean;

  constructor(
    private readonly sim: SimCluster,
    private readonly pace: Pace,
  ) {
    this.rng = sim.rng(50);
    this.hasQueue = this.rng.below(2) === 0;
  }

  async run(): Promise<number> {
    const { sim, pace, hasQueue } = this;
    await sim.start();
    if (hasQueue) await this.startQueue();
    const shouldContinue = (): boolean => !this.isOver;
    const keyCount = {
      client: pace.client(IDLE_PAUSE_US, 1),
      keys: STATIC_KEYS,
      hasNoOtherKeys: false,
      shouldContinue,
    };
    this.addClients(CLIENTS, pace.client(hasQueue ? 2 * PAUSE_US : PAUSE_US, PIPELINE), () => this.count());
    sim.clients.push(...(await startKeyCountClients(sim, keyCount)));
    const units = startTxnClients(sim, sim.scheduler.nowUs, shouldContinue);
    for (const client of sim.clients) client.start();
    await this.waitUntil('a slot for each node', 15, () => ledBy(sim).every((led) => led > 0));
    if (hasQueue)
      await this.waitUntil(
        'reason for not splitting the queue',
        3,
        () => splitBlockedReason(sim) === 'keysUsedTogether',
      );
    const laterUs = sim.scheduler.nowUs + 2 * MINUTE_US;
    await this.waitUntil('two minutes more', 3, () => sim.scheduler.nowUs >= laterUs);
    const { slots } = tableOf(sim);
    assert.ok(slots > 1 && slots <= SLOTS_MAX, `${slots} slots`);
    pace.isLoaded = false;
    await this.waitUntil('one slot', 60, () => tableOf(sim).slots === 1);
    this.isOver = true;
    await this.burstUntil('the clients to finish', () => sim.clients.every(({ ended }) => ended));
    for (const outcome of ['refused', 'unknown'])
      assert.equal(sim.counters.get(`commands ${outcome}`), undefined, outcome);
    if (hasQueue) assert.equal(tableOf(sim, QUEUE).slots, 1);
    await healAndConverge(sim);
    await checkTxns(sim, units);
    const undecided = await verifyFinalState(sim, newWorkload(sim, sim.scenario));
    await this.checkCounters();
    return undecided;
  }

  /** Advances time until the condition holds. Clients send at full speed during each split or merge. */
  private async waitUntil(what: string, minutes: number, condition: () => boolean): Promise<void> {
    const { sim } = this;
    const { scheduler } = sim;
    const limitUs = scheduler.nowUs + minutes * MINUTE_US;
    for (;;) {
      const isMet = await scheduler.runUntil(limitUs, () => condition() || isChanging(sim));
      if (!isMet)
        throw new Error(`timed out after ${minutes} minutes waiting for: ${what}\n${sim.describe()}`);
      if (!isChanging(sim)) return;
      await this.burstUntil('the split or merge to finish', () => !isChanging(sim) && sim.allHaveLeaders());
    }
  }

  private async burstUntil(what: string, condition: () => boolean): Promise<void> {
    const { sim, pace } = this;
    pace.isBursting = true;
    for (const client of sim.clients) client.skipPause();
    await sim.wait(what, CHANGE_MS_MAX, condition);
    pace.isBursting = false;
  }

  private addClients(count: number, settings: ClientSettings, nextCommand: () => Command): void {
    const { sim } = this;
    const next = (): NextAction => (this.isOver ? undefined : nextCommand());
    for (let at = 0; at < count; at++) {
      const number = sim.clients.length + 1;
      sim.clients.push(new SimClient(number, 1 + (at % 3), sim, sim.rng(100 + number), settings, next));
    }
  }

  private async startQueue(): Promise<void> {
    const { sim, pace } = this;
    const { manager } = sim.placement.pm!;
    const created = manager.createTable({ name: QUEUE, slots: 1, mode: 'quorum' });
    await sim.scheduler.settle(created, CHANGE_MS_MAX * 1000, 'a table for the queue');
    await sim.wait('the queue table to have a leader', CHANGE_MS_MAX, () => sim.allHaveLeaders());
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

  private async checkCounters(): Promise<void> {
    const { sim, counts } = this;
    const keys = [...counts.keys()];
    let found: readonly Reply[] | undefined;
    const settle = (_outcome: Outcome, reply: Reply | undefined): void => {
      if (reply?.kind === 'array') found = reply.items;
    };
    const next = (): NextAction => (found === undefined ? { argv: ['MGET', ...keys], settle } : undefined);
    const client = new SimClient(
      900,
      2,
      sim,
      sim.rng(900),
      { pipeline: 1, thinkUsMax: BURST_PAUSE_US },
      next,
    );
    client.start();
    await sim.wait('all counts', CHANGE_MS_MAX, () => client.ended);
    assert.deepEqual(found!.map(textOf), [...counts.values()].map(String));
  }
}

function tableOf({ placement }: SimCluster, name = 'default'): TableInfo {
  return placement.pm!.manager.state().tables.find((table) => table.name === name)!;
}

/** Whether a node is splitting or merging slots now. */
function isChanging({ machines }: SimCluster): boolean {
  return machines.some(({ node }) => node!['groupMaintenance']['splitMergeScheduler']['running'].size > 0);
}

/** Returns the number of slots that each node leads. */
function ledBy({ machines }: SimCluster): readonly number[] {
  return machines.map(({ node }) => [...node!.replicas.all].filter((slot) => slot.isLeader).length);
}

function splitBlockedReason(sim: SimCluster): SplitBlockedReason | undefined {
  const table = tableOf(sim, QUEUE);
  return sim.placement.pm!.manager.autoSplitter.splitBlockedReason(table, table.groups[0]!.groupId);
}
