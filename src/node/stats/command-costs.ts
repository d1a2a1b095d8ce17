/**
 * Measures the cost of client commands in the slots that this node leads, by hash slot (CLUSTER SLOT-STATS)
 * and by key (HOTKEYS). While measurement is off, the overhead per command is one boolean check.
 *
 * Costs are counted on the leader that runs a command, regardless of which node the client sent it to. They
 * consist of the event loop time and of the request and reply sizes in RESP2. An attempt that is aborted in
 * order to load data also counts. A script counts as one command on its declared keys. The commands that it
 * calls are counted for INFO and reported to MONITOR once its run is final (`node/txn/journal.ts`).
 *
 * While the node is busy, this file also samples which keys are accessed together, for load-based splitting
 * (node/stats/load-split-sampler.ts).
 */

import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isRead, resolveCommand } from '../../commands/core/command-table.js';
import { encodedBytes } from '../../resp/byte-counter.js';
import { OK, type Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { type ScriptCallObserver, scriptCalls } from '../../scripting/call-observer.js';
import {
  type InternalCommand,
  isOnlyPart,
  keysOfInternalCommand,
  weightOfInternalCommand,
} from '../../slot/model/internal-commands.js';
import type { Outcome, StateMachine } from '../../slot/model/state-machine.js';
import { requestBytes } from './client-info.js';
import { LoadSplitSampler } from './load-split-sampler.js';

export interface CommandCost {
  /** Undefined for a cross-slot transaction. */
  readonly tableId: number | undefined;
  /** The command's keys; at least one. */
  readonly keys: readonly Buffer[];
  readonly micros: number;
  /** Both sizes are 0 for an attempt that produced no reply to send. */
  readonly bytesIn: number;
  readonly bytesOut: number;
}

/** A consumer of command costs, which is either CLUSTER SLOT-STATS or HOTKEYS. */
export interface CostWatcher {
  readonly isOn: boolean;
  record(cost: CommandCost): void;
}

/** Describes the slot in which commands run. */
export interface CostScope {
  readonly tableId: number | undefined;
  /** Undefined for a cross-slot transaction. */
  readonly groupId?: number;
  /** True if the table is range-partitioned, so that its keys are ordered by name. */
  readonly isByRange?: boolean;
  /** Costs are counted on the leader only. */
  isLeader(): boolean;
}

const CROSS_SLOT_SCOPE: CostScope = { tableId: undefined, isLeader: () => true };

/** Counts the commands that a replica has run, whether as leader or as follower. */
export interface RunCount {
  runs: number;
  /** The runs that locked or read keys for a cross-slot transaction. */
  crossSlotRuns: number;
  /** Samples the keys that the commands accessed together. */
  readonly sampler?: LoadSplitSampler;
}

export type OnScriptCall = (
  spec: CommandSpec,
  argv: Args,
  databaseId: number,
) => ReturnType<ScriptCallObserver['onCall']>;

export class CommandCosts {
  /** True if `isWatched` or `isSampling` is set. Checked for every command. */
  private isOn = false;
  private isWatched = false;
  private isSampling = false;
  /**
   * Command counts by Raft group. node/admin/activity.ts removes the groups that no longer have a replica on
   * this node.
   */
  readonly runCounts = new Map<number, RunCount>();

  constructor(
    private readonly env: Pick<Env, 'jobs' | 'monotonicMs'>,
    private readonly watchers: readonly CostWatcher[],
    private readonly onScriptCall: OnScriptCall,
  ) {}

  /** Counts reads that were sent to a slot, and have used others on this node too. They log no part that would count. */
  countCrossSlotReads(groupId: number, commands: number): void {
    const count = this.runCounts.get(groupId);
    if (count === undefined) return;
    count.runs += commands;
    count.crossSlotRuns += commands;
  }

  /** Must be called when a watcher is turned on or off. */
  watchersChanged(): void {
    this.isWatched = this.watchers.some(({ isOn }) => isOn);
    this.isOn = this.isWatched || this.isSampling;
  }

  /** Enables or disables sampling of the keys that are accessed together. */
  setSampling(isSampling: boolean): void {
    this.isSampling = isSampling;
    this.watchersChanged();
  }

  /**
   * Wraps a state machine so that it also measures its commands and the calls that scripts make. Every
   * command is counted in `runCounts`. On the leader, a command is also timed if a watcher is on
   * (`isWatched`), and its keys are recorded if the sampler selects it (`isSampled`). Internal commands are
   * counted and sampled, but never timed.
   */
  instrument(stateMachine: StateMachine<Reply>, scope = CROSS_SLOT_SCOPE): StateMachine<Reply> {
    const sampler = new LoadSplitSampler(scope.isByRange === true);
    const watcher = this.watchScripts(stateMachine, scope, sampler);
    const count: RunCount = { runs: 0, crossSlotRuns: 0, sampler };
    if (scope.groupId !== undefined) this.runCounts.set(scope.groupId, count);
    const runMeasured = <Result>(
      isSampled: boolean,
      argv: Args,
      run: () => Result,
      getReply: (result: Result) => Reply | undefined,
    ): Result => {
      if (!isSampled) return this.measure(scope, argv, run, getReply);
      const runWatched = (): Result => (this.isWatched ? this.measure(scope, argv, run, getReply) : run());
      return runSampled(sampler, () => stateMachine.keys(argv), runWatched);
    };
    const runWrite = <Result extends Outcome<Reply> | Promise<Outcome<Reply>>>(
      argv: Args,
      run: () => Result,
    ): Result => {
      count.runs++;
      this.env.jobs.onClientWork();
      scriptCalls.observer = watcher;
      if (!this.isOn || !scope.isLeader()) return run();
      const isSampled = this.isSampling && scope.groupId !== undefined && sampler.beginCommand();
      if (!isSampled && !this.isWatched) return run();
      // A script that is suspended is measured only until then.
      return runMeasured(isSampled, argv, run, (outcome) =>
        outcome instanceof Promise ? OK : outcome.reply,
      );
    };
    const runInternalCommand = (command: InternalCommand, run: () => Reply): Reply => {
      count.runs++;
      count.crossSlotRuns += crossSlotRunsOf(command);
      if (!this.isSampling || !scope.isLeader() || !sampler.beginCommand()) return run();
      return runSampled(sampler, () => keysOfInternalCommand(command), run);
    };
    return {
      ...stateMachine,
      beginTransaction: (commands) => {
        if (this.isSampling) sampler.beginRequest(commands);
      },
      readInternal: (view, command) =>
        runInternalCommand(command, () => stateMachine.readInternal(view, command)),
      applyInternal: (txn, command) =>
        runInternalCommand(command, () => stateMachine.applyInternal(txn, command)),
      read: (view, argv, context) => {
        count.runs++;
        this.env.jobs.onClientWork();
        // Set for every command, even if it is not measured, because INFO counts the calls of all scripts.
        scriptCalls.observer = watcher;
        if (!this.isOn || !scope.isLeader()) return stateMachine.read(view, argv, context);
        const isSampled = this.isSampling && sampler.beginCommand();
        if (!isSampled && !this.isWatched) return stateMachine.read(view, argv, context);
        // A command that may write only runs here on the read-only fast path, to find out whether it would
        // change anything. The reply of that attempt is not counted.
        const getReply = (reply: Reply): Reply | undefined => (isReadCommand(argv) ? reply : undefined);
        return runMeasured(isSampled, argv, () => stateMachine.read(view, argv, context), getReply);
      },
      apply: (txn, argv, context) => runWrite(argv, () => stateMachine.apply(txn, argv, context)),
      applySuspendable: (txn, argv, context, suspension) =>
        runWrite(argv, () => stateMachine.applySuspendable!(txn, argv, context, suspension)),
    };
  }

  private watchScripts(
    stateMachine: StateMachine<Reply>,
    scope: CostScope,
    sampler: LoadSplitSampler,
  ): ScriptCallObserver {
    return {
      onCall: (spec, argv, databaseId) => {
        if (!scope.isLeader()) return undefined;
        if (this.isSampling) sampler.addKeys(() => stateMachine.keys(argv));
        return this.onScriptCall(spec, argv, databaseId ?? scope.tableId ?? 0);
      },
    };
  }

  private measure<Result>(
    scope: CostScope,
    argv: Args,
    run: () => Result,
    getReply: (result: Result) => Reply | undefined,
  ): Result {
    const startMs = this.env.monotonicMs();
    let reply: Reply | undefined;
    try {
      const result = run();
      reply = getReply(result);
      return result;
    } finally {
      this.reportCost(scope, argv, startMs, reply);
    }
  }

  private reportCost({ tableId }: CostScope, argv: Args, startMs: number, reply: Reply | undefined): void {
    const micros = (this.env.monotonicMs() - startMs) * 1000;
    const request = resolveCommand(argv);
    if (request.kind !== 'request' || request.keys.length === 0) return;
    // A blocking command that finds no data returns null, which is not sent to the blocked client.
    const isReplySent =
      reply !== undefined && !(request.spec.blocking !== undefined && reply.kind === 'null');
    const cost = {
      tableId,
      keys: request.keys,
      micros,
      bytesIn: isReplySent ? requestBytes(argv) : 0,
      bytesOut: isReplySent ? encodedBytes(reply, 2) : 0,
    };
    for (const watcher of this.watchers) if (watcher.isOn) watcher.record(cost);
  }
}

function runSampled<Result>(
  sampler: LoadSplitSampler,
  getKeys: () => readonly Buffer[],
  run: () => Result,
): Result {
  sampler.addKeys(getKeys);
  try {
    return run();
  } finally {
    sampler.endCommand();
  }
}

function isReadCommand(argv: Args): boolean {
  const request = resolveCommand(argv);
  return request.kind === 'request' && isRead(request.spec);
}

/** A part stands for all the commands whose changes it has. */
function crossSlotRunsOf(command: InternalCommand): number {
  if (command.kind === 'part') return isOnlyPart(command) ? 0 : weightOfInternalCommand(command);
  if (command.kind === 'fetch') return command.heads.length + command.keys.length;
  return Number(command.kind === 'lock' || command.kind === 'readKeys');
}
