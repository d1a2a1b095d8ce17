/**
 * Test harness for a slot's state without Raft. It applies a log entry by entry on an in-memory engine, with
 * a checkpointer, and can simulate restarts. All asynchronous work runs in an order that a seed determines.
 */
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { type Env, silentLog, withJobs } from '../../src/runtime/env.js';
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
};

/** Holds pending asynchronous operations and runs them one at a time, in random order. */
export class RandomScheduler {
  private readonly waiting: (() => void)[] = [];

  constructor(private readonly random: Random) {}

  readonly schedule = (run: () => void): void => void this.waiting.push(run);

  async runOne(): Promise<void> {
    const [run] = this.waiting.splice(this.random.below(Math.max(1, this.waiting.length)), 1);
    run?.();
    await turn();
  }

  /** Runs pending operations until the promise settles. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const onSettled = (): void => {
      settled = true;
    };
    promise.then(onSettled, onSettled);
    await turn();
    for (let steps = 0; !settled; steps++) {
      assert.ok(steps < 100_000, 'the promise never settles');
      await this.runOne();
    }
    return promise;
  }
}

export class StateHarness implements CheckpointTarget {
  readonly replicaId = 5;
  readonly hasUncommitted = false;
  readonly log: Buffer[] = [];
  readonly tasks: RandomScheduler;
  readonly env: Env;
  engine: MemoryEngine;
  checkpointer!: Checkpointer;
  state!: SlotState;
  appliedIndex = 0;
  /** The applied index of the newest completed checkpoint. */
  durableIndex = 0;
  lastStampMs = 0;
  /** The number of loads that page faults caused. */
  faults = 0;
  /** Set this before `open`. A small value puts most of the expiry index beyond the horizon. */
  expiryWindowSize = 4096;
  /** Set this before `open`. */
  isByRange = false;
  private running = false;

  constructor(
    readonly random: Random,
    private readonly limits = BODY_LIMITS,
    private readonly stateMachine: StateMachine<string> = tinyMachine,
  ) {
    this.tasks = new RandomScheduler(random);
    this.env = withJobs({
      monotonicMs: () => 0,
      cachedMonotonicMs: () => 0,
      wallMs: () => 0,
      after: () => ({ cancel: () => {} }),
      defer: this.tasks.schedule,
      loopIterationMs: () => 0,
      random: seededRandom(1),
      log: silentLog,
    });
    this.engine = new MemoryEngine((_label, run) => this.tasks.schedule(run));
  }

  /** Starts up as a node does: reads the stored state from the engine, then replays the rest of the log. */
  async open(settings: CheckpointSettings = CHECKPOINT): Promise<string[][][]> {
    const { byReplica, lastStateId } = await this.tasks.until(readStoredStates(this.engine));
    const stored = byReplica.get(this.replicaId);
    this.checkpointer = new Checkpointer(this.env, this.engine, settings, lastStateId, (reason) =>
      assert.fail(String(reason)),
    );
    const { newStateId } = this.checkpointer;
    this.state = new SlotState(this.engine, newStateId, stored?.stateId ?? newStateId(), stored?.meta, {
      limits: this.limits,
      expiryWindowSize: this.expiryWindowSize,
      isByRange: this.isByRange,
    });
    if (stored !== undefined) await this.tasks.until(this.state.open());
    this.appliedIndex = stored?.meta.appliedIndex ?? 0;
    this.durableIndex = this.appliedIndex;
    this.checkpointer.add(this);
    const replies: string[][][] = [];
    while (this.appliedIndex < this.log.length) replies.push(await this.applyNext());
    return replies;
  }

  /** Simulates a process crash and restart. With `isPowerLoss`, unsynced writes are lost too. */
  async restart(isPowerLoss: boolean, settings = CHECKPOINT): Promise<string[][][]> {
    void this.checkpointer.close();
    this.engine = isPowerLoss ? this.engine.crash(this.random) : this.engine.kill(this.random).reopen();
    return this.open(settings);
  }

  /** Runs a checkpoint round, and the garbage collection that follows it. */
  async collectGarbage(): Promise<void> {
    const { stateJob, pageJob } = this.checkpointer.space;
    await this.tasks.until(this.checkpointer.runRound());
    await this.tasks.until(Promise.all([stateJob.finished, pageJob.finished]));
  }

  /** Returns all rows of the state. */
  rows(): Promise<readonly (readonly [Buffer, Buffer])[]> {
    return this.tasks.until(readAllRows(this.engine, stateRange(this.state.stateId)));
  }

  append(entry: CommandEntry): Promise<string[][]> {
    this.log.push(encodeEntry(entry));
    return this.applyNext();
  }

  async applyNext(): Promise<string[][]> {
    const data = this.log[this.appliedIndex]!;
    const run = new EntryExecution(this.state, this.stateMachine, decodeEntry(data), this.appliedIndex + 1);
    this.running = true;
    for (let needs = run.resume(); needs !== undefined; needs = run.resume())
      await this.load(needs, run.progress);
    this.running = false;
    this.appliedIndex++;
    this.lastStampMs = decodeEntry(data).timeMs;
    return run.replies;
  }

  /** Runs one read as the slot would. No key may have newly expired at `nowMs`. */
  read(line: string, nowMs = this.lastStampMs): Promise<string> {
    return this.readArgv(
      line.split(' ').map((arg) => Buffer.from(arg, 'latin1')),
      nowMs,
    );
  }

  async readArgv(args: readonly Buffer[], nowMs = this.lastStampMs): Promise<string> {
    const progress = new LoadProgress();
    for (;;) {
      const ctx = { nowMs, random: seededRandom(1) };
      const needs = runOrFault(() =>
        this.stateMachine.read(new ReadView(this.state, nowMs, progress, this.lastStampMs), args, ctx),
      );
      if (typeof needs === 'string') return needs;
      await this.load(needs, progress);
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
    return { frozen: this.state.buffer.freeze(), meta };
  }

  onCheckpointed(meta: StateMeta): void {
    this.durableIndex = meta.appliedIndex;
  }

  thaw(): void {
    this.state.thaw();
  }

  async load(needs: readonly PageNeed[], progress: LoadProgress): Promise<void> {
    this.faults++;
    const keys = needs.flatMap((need) => (need.kind === 'record' ? [need.key] : []));
    const pages = needs.flatMap((need) => (need.kind === 'page' ? [need] : []));
    if (keys.length > 0) await this.tasks.until(this.state.load(keys));
    if (pages.length > 0) await this.tasks.until(this.state.loadPages(pages));
    for (const need of needs) {
      if (need.kind === 'expiries') await this.tasks.until(this.state.loadExpiries());
      if (need.kind === 'range') await this.tasks.until(loadScanRange(this.state, need.scanRange, progress));
      if (need.kind === 'announceStall') progress.announcedEntries = need.entries;
      assert.notEqual(need.kind, 'clock', 'unexpected newly expired key');
    }
  }
}

/** Returns the result of `run`, or the data that must be loaded if it causes a page fault. */
export function runOrFault(run: () => string): string | readonly PageNeed[] {
  try {
    return run();
  } catch (thrown) {
    if (thrown instanceof PageFault) return thrown.needs;
    throw thrown;
  }
}
