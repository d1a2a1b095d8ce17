/**
 * Costs of clients' commands in the slots that this node leads: by hash slot (CLUSTER SLOT-STATS), and by key (HOTKEYS). While measuring is off, a
 * command only checks one boolean.
 *
 * Costs are counted where a command runs, whichever node it was sent through: the time that it used the event loop, on the leader alone, and the
 * bytes of request and reply as RESP2 writes them. A run that was aborted to load data counts too. A script counts as one command, with the keys
 * that it declares; its calls are counted for INFO and shown to MONITOR, once more each time the script is rerun.
 *
 * While the node is busy it also samples which keys are used together (load-split-sampler.ts).
 */
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isRead, resolveCommand } from '../../commands/core/command-table.js';
import { encodedBytes } from '../../resp/byte-counter.js';
import type { Reply } from '../../resp/reply.js';
import { type ScriptCallObserver, scriptCalls } from '../../scripting/call-observer.js';
import { type InternalCommand, keysOfInternalCommand } from '../../slot/model/internal-commands.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { requestBytes } from './client-info.js';
import { LoadSplitSampler } from './load-split-sampler.js';

export interface CommandCost {
  /** undefined for a unit over several slots. */
  readonly tableId: number | undefined;
  /** The command's keys; at least one. */
  readonly keys: readonly Buffer[];
  readonly micros: number;
  /** Both are 0 for a run that produced no reply to send. */
  readonly bytesIn: number;
  readonly bytesOut: number;
}

export interface CostWatcher {
  readonly isOn: boolean;
  record(cost: CommandCost): void;
}

/** The slot that commands run in. */
export interface CostScope {
  readonly tableId: number | undefined;
  /** undefined for a unit over several slots. */
  readonly groupId?: number;
  /** True if the table keeps its keys in the order of their names. */
  readonly isByRange?: boolean;
  /** Costs are counted on the leader only. */
  isLeader(): boolean;
}

const CROSS_SLOT_SCOPE: CostScope = { tableId: undefined, isLeader: () => true };

/** Commands that a replica has run, as a leader or not. */
export interface RunCount {
  runs: number;
  /** Samples of keys that the commands used together. */
  readonly sampler?: LoadSplitSampler;
}

export class CommandCosts {
  /** Whether costs are measured: either of the two below is on. Checked for each command. */
  private isOn = false;
  private isWatched = false;
  private isSampling = false;
  /** Runs by group. node/admin/activity.ts removes groups that have no replica here any more. */
  readonly runCounts = new Map<number, RunCount>();

  constructor(
    private readonly monotonicMs: () => number,
    private readonly watchers: readonly CostWatcher[],
    private readonly onScriptCall: (
      spec: CommandSpec,
      argv: Args,
      databaseId: number,
    ) => ReturnType<ScriptCallObserver['onCall']>,
  ) {}

  /** To be called when a watcher begins or ends. */
  watchersChanged(): void {
    this.isWatched = this.watchers.some(({ isOn }) => isOn);
    this.isOn = this.isWatched || this.isSampling;
  }

  /** Whether to note which keys are used together. */
  setSampling(isSampling: boolean): void {
    this.isSampling = isSampling;
    this.watchersChanged();
  }

  /** The same machine, which also counts the costs of its commands, and of scripts' calls. */
  instrument(stateMachine: StateMachine<Reply>, scope = CROSS_SLOT_SCOPE): StateMachine<Reply> {
    const sampler = new LoadSplitSampler(scope.isByRange === true);
    const watcher: ScriptCallObserver = {
      onCall: (spec, argv) => {
        if (!scope.isLeader()) return undefined;
        if (this.isSampling) sampler.addKeys(() => stateMachine.keys(argv));
        return this.onScriptCall(spec, argv, scope.tableId ?? 0);
      },
    };
    const count: RunCount = { runs: 0, sampler };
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
    const runInternalCommand = (command: InternalCommand, run: () => Reply): Reply => {
      count.runs++;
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
        // Set for each command, measured or not: if it is a script, INFO counts its calls.
        scriptCalls.observer = watcher;
        if (!this.isOn || !scope.isLeader()) return stateMachine.read(view, argv, context);
        const isSampled = this.isSampling && sampler.beginCommand();
        if (!isSampled && !this.isWatched) return stateMachine.read(view, argv, context);
        // A command that may write is only tried here, to see whether it would change anything. The reply of such a trial isn't counted.
        const getReply = (reply: Reply): Reply | undefined => (isReadCommand(argv) ? reply : undefined);
        return runMeasured(isSampled, argv, () => stateMachine.read(view, argv, context), getReply);
      },
      apply: (txn, argv, context) => {
        count.runs++;
        scriptCalls.observer = watcher;
        if (!this.isOn || !scope.isLeader()) return stateMachine.apply(txn, argv, context);
        const isSampled = this.isSampling && sampler.beginCommand();
        if (!isSampled && !this.isWatched) return stateMachine.apply(txn, argv, context);
        return runMeasured(
          isSampled,
          argv,
          () => stateMachine.apply(txn, argv, context),
          ({ reply }) => reply,
        );
      },
    };
  }

  private measure<Result>(
    scope: CostScope,
    argv: Args,
    run: () => Result,
    getReply: (result: Result) => Reply | undefined,
  ): Result {
    const startMs = this.monotonicMs();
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
    const micros = (this.monotonicMs() - startMs) * 1000;
    const request = resolveCommand(argv);
    if (request.kind !== 'request' || request.keys.length === 0) return;
    // A blocking command that finds nothing returns null, which isn't sent while its client waits.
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
