/**
 * A slot's state at home, without Raft around it: a log that is applied entry by entry, the engine in memory under it, a
 * checkpointer beside it, and restarts. Everything asynchronous waits in one bag, from which a seed draws.
 */
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { type Env, silentLog } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import {
  Checkpointer,
  type CheckpointSettings,
  type CheckpointTarget,
} from '../../src/slot/checkpoint/checkpointer.js';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { stateRange } from '../../src/slot/model/key-encoding.js';
import { type CommandEntry, decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import { PageFault, type PageNeed } from '../../src/slot/model/txn.js';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import type { StateMeta } from '../../src/slot/state/record-codec.js';
import { LoadProgress, loadScanRange } from '../../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { ReadView } from '../../src/slot/state/view.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { tinyMachine } from './tiny-machine.js';

export const CHECKPOINT: CheckpointSettings = {
  checkpointIntervalMs: 1000,
  checkpointBytesMax: 1 << 20,
  slotDirtyBytesMax: 1 << 20,
  dirtyBytesTarget: 1 << 20,
  dirtyBytesMax: 1 << 21,
  gcPauseMs: 0,
};

/** What was asked of the world and has not happened yet; `draw` makes one of it happen. */
export class Bag {
  private readonly waiting: (() => void)[] = [];

  constructor(private readonly random: Random) {}

  readonly put = (run: () => void): void => void this.waiting.push(run);

  async draw(): Promise<void> {
    const [run] = this.waiting.splice(this.random.below(Math.max(1, this.waiting.length)), 1);
    run?.();
    await turn();
  }

  /** Draws until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const mark = (): void => {
      settled = true;
    };
    promise.then(mark, mark);
    await turn();
    for (let draws = 0; !settled; draws++) {
      assert.ok(draws < 100_000, 'never settles');
      await this.draw();
    }
    return promise;
  }
}

export class Home implements CheckpointTarget {
  readonly replicaId = 5;
  readonly hasUncommitted = false;
  readonly log: Buffer[] = [];
  readonly bag: Bag;
  readonly env: Env;
  engine: MemoryEngine;
  checkpointer!: Checkpointer;
  state!: SlotState;
  appliedIndex = 0;
  /** As of the newest checkpoint that finished. */
  durableIndex = 0;
  lastStampMs = 0;
  /** Loads that runs asked for. */
  faults = 0;
  /** Set before it opens: so many that most of the index is behind the horizon, or few enough that nothing is. */
  expiriesKept = 4096;
  /** Set before it opens, too. */
  isByRange = false;
  private running = false;

  constructor(
    readonly random: Random,
    private readonly limits = BODY_LIMITS,
    private readonly machine: StateMachine<string> = tinyMachine,
  ) {
    this.bag = new Bag(random);
    this.env = {
      monotonicMs: () => 0,
      cachedMonotonicMs: () => 0,
      wallMs: () => 0,
      after: () => ({ cancel: () => {} }),
      defer: this.bag.put,
      loopIterationMs: () => 0,
      random: seededRandom(1),
      log: silentLog,
    };
    this.engine = new MemoryEngine((_label, run) => this.bag.put(run));
  }

  /** What a node does at start: look at what the engine holds, then replay the log from there. */
  async open(settings: CheckpointSettings = CHECKPOINT): Promise<string[][][]> {
    const { byReplica, lastStateId } = await this.bag.until(readStoredStates(this.engine));
    const stored = byReplica.get(this.replicaId);
    this.checkpointer = new Checkpointer(this.env, this.engine, settings, lastStateId, (reason) =>
      assert.fail(String(reason)),
    );
    const { newStateId } = this.checkpointer;
    this.state = new SlotState(this.engine, newStateId, stored?.stateId ?? newStateId(), stored?.meta, {
      limits: this.limits,
      expiryWindowSize: this.expiriesKept,
      isByRange: this.isByRange,
    });
    if (stored !== undefined) await this.bag.until(this.state.open());
    this.appliedIndex = stored?.meta.appliedIndex ?? 0;
    this.durableIndex = this.appliedIndex;
    this.checkpointer.add(this);
    const replies: string[][][] = [];
    while (this.appliedIndex < this.log.length) replies.push(await this.applyNext());
    return replies;
  }

  /** The process is gone; `power`: and so is what was not synced. */
  async restart(power: boolean, settings = CHECKPOINT): Promise<string[][][]> {
    this.engine = power ? this.engine.crash(this.random) : this.engine.kill(this.random).reopen();
    return this.open(settings);
  }

  /** All rows of the state. */
  rows(): Promise<readonly (readonly [Buffer, Buffer])[]> {
    return this.bag.until(readAllRows(this.engine, stateRange(this.state.stateId)));
  }

  append(entry: CommandEntry): Promise<string[][]> {
    this.log.push(encodeEntry(entry));
    return this.applyNext();
  }

  async applyNext(): Promise<string[][]> {
    const data = this.log[this.appliedIndex]!;
    const run = new EntryExecution(this.state, this.machine, data, this.appliedIndex + 1);
    this.running = true;
    for (let needs = run.resume(); needs !== undefined; needs = run.resume())
      await this.load(needs, run.progress);
    this.running = false;
    this.appliedIndex++;
    this.lastStampMs = decodeEntry(data).timeMs;
    return run.replies;
  }

  /** One read as the slot serves it, at a time at which nothing is newly dead. */
  read(line: string, nowMs = this.lastStampMs): Promise<string> {
    return this.readArgv(
      line.split(' ').map((word) => Buffer.from(word, 'latin1')),
      nowMs,
    );
  }

  async readArgv(args: readonly Buffer[], nowMs = this.lastStampMs): Promise<string> {
    const ranges = new LoadProgress();
    for (;;) {
      const ctx = { nowMs, random: seededRandom(1) };
      const needs = faultOf(() =>
        this.machine.read(new ReadView(this.state, nowMs, ranges, this.lastStampMs), args, ctx),
      );
      if (typeof needs === 'string') return needs;
      await this.load(needs, ranges);
    }
  }

  freeze(): ReturnType<CheckpointTarget['freeze']> {
    if (this.running || (this.appliedIndex === this.durableIndex && !this.state.hasUnwritten))
      return undefined;
    const configuration = {
      voters: [1],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    };
    const { appliedIndex, lastStampMs: timeMs } = this;
    const meta: StateMeta = { appliedIndex, appliedTerm: 1, timeMs, keys: this.state.keys, configuration };
    return { frozen: this.state.freeze(), meta };
  }

  onCheckpointed(meta: StateMeta): void {
    this.durableIndex = meta.appliedIndex;
  }

  thaw(): void {
    this.state.thaw();
  }

  private async load(needs: readonly PageNeed[], ranges: LoadProgress): Promise<void> {
    this.faults++;
    const keys = needs.flatMap((need) => (need.kind === 'record' ? [need.key] : []));
    const pages = needs.flatMap((need) => (need.kind === 'page' ? [need] : []));
    if (keys.length > 0) await this.bag.until(this.state.load(keys));
    if (pages.length > 0) await this.bag.until(this.state.loadPages(pages));
    for (const need of needs) {
      if (need.kind === 'expiries') await this.bag.until(this.state.loadExpiries());
      if (need.kind === 'range')
        await this.bag.until(loadScanRange(this.engine, this.state, need.scanRange, ranges));
      if (need.kind === 'announceStall') ranges.announcedEntries = need.entries;
      assert.notEqual(need.kind, 'clock', 'nothing is newly dead here');
    }
  }
}

/** The result, or what the run lacked. */
export function faultOf(run: () => string): string | readonly PageNeed[] {
  try {
    return run();
  } catch (thrown) {
    if (thrown instanceof PageFault) return thrown.needs;
    throw thrown;
  }
}
