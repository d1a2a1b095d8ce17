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
import type { Args, CommandRow } from '../../commands/core/command-spec.js';
import { gate, isRead } from '../../commands/core/command-table.js';
import { encodedBytes } from '../../resp/byte-counter.js';
import type { Reply } from '../../resp/reply.js';
import { type ScriptWatcher, scriptCalls } from '../../scripting/call-observer.js';
import { keysOfStep, type Step } from '../../slot/model/internal-commands.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { requestBytes } from './client-info.js';
import { SampledUses } from './load-split-sampler.js';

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
  ran(cost: CommandCost): void;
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

const OVER_SLOTS: CostScope = { tableId: undefined, isLeader: () => true };

/** Commands that a replica has run, as a leader or not. */
export interface RunCount {
  runs: number;
  /** Samples of keys that the commands used together. */
  readonly uses?: SampledUses;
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
    private readonly scripts: (
      row: CommandRow,
      argv: Args,
      databaseId: number,
    ) => ReturnType<ScriptWatcher['called']>,
  ) {}

  /** To be called when a watcher begins or ends. */
  watchersChanged(): void {
    this.isWatched = this.watchers.some(({ isOn }) => isOn);
    this.isOn = this.isWatched || this.isSampling;
  }

  /** Whether to note which keys are used together. */
  sample(isSampling: boolean): void {
    this.isSampling = isSampling;
    this.watchersChanged();
  }

  /** The same machine, which also counts the costs of its commands, and of scripts' calls. */
  around(machine: StateMachine<Reply>, place = OVER_SLOTS): StateMachine<Reply> {
    const uses = new SampledUses(place.isByRange === true);
    const watcher: ScriptWatcher = {
      called: (row, argv) => {
        if (!place.isLeader()) return undefined;
        if (this.isSampling) uses.touched(() => machine.keys(argv));
        return this.scripts(row, argv, place.tableId ?? 0);
      },
    };
    const count: RunCount = { runs: 0, uses };
    if (place.groupId !== undefined) this.runCounts.set(place.groupId, count);
    const runMeasured = <Result>(
      isSampled: boolean,
      argv: Args,
      run: () => Result,
      replyOf: (result: Result) => Reply | undefined,
    ): Result => {
      if (!isSampled) return this.watch(place, argv, run, replyOf);
      const runWatched = (): Result => (this.isWatched ? this.watch(place, argv, run, replyOf) : run());
      return sampled(uses, () => machine.keys(argv), runWatched);
    };
    const runStep = (step: Step, run: () => Reply): Reply => {
      count.runs++;
      if (!this.isSampling || !place.isLeader() || !uses.beginRun()) return run();
      return sampled(uses, () => keysOfStep(step), run);
    };
    return {
      ...machine,
      begin: (commands) => {
        if (this.isSampling) uses.begin(commands);
      },
      readStep: (view, step) => runStep(step, () => machine.readStep(view, step)),
      applyStep: (txn, step) => runStep(step, () => machine.applyStep(txn, step)),
      read: (view, argv, context) => {
        count.runs++;
        // Set for each command, measured or not: if it is a script, INFO counts its calls.
        scriptCalls.seenBy = watcher;
        if (!this.isOn || !place.isLeader()) return machine.read(view, argv, context);
        const isSampled = this.isSampling && uses.beginRun();
        if (!isSampled && !this.isWatched) return machine.read(view, argv, context);
        // A command that may write is only tried here, to see whether it would change anything. The reply of such a trial isn't counted.
        const replyOf = (reply: Reply): Reply | undefined => (isReading(argv) ? reply : undefined);
        return runMeasured(isSampled, argv, () => machine.read(view, argv, context), replyOf);
      },
      apply: (txn, argv, context) => {
        count.runs++;
        scriptCalls.seenBy = watcher;
        if (!this.isOn || !place.isLeader()) return machine.apply(txn, argv, context);
        const isSampled = this.isSampling && uses.beginRun();
        if (!isSampled && !this.isWatched) return machine.apply(txn, argv, context);
        return runMeasured(
          isSampled,
          argv,
          () => machine.apply(txn, argv, context),
          ({ reply }) => reply,
        );
      },
    };
  }

  private watch<Result>(
    place: CostScope,
    argv: Args,
    run: () => Result,
    replyOf: (result: Result) => Reply | undefined,
  ): Result {
    const beganMs = this.monotonicMs();
    let reply: Reply | undefined;
    try {
      const result = run();
      reply = replyOf(result);
      return result;
    } finally {
      this.ran(place, argv, beganMs, reply);
    }
  }

  private ran({ tableId }: CostScope, argv: Args, beganMs: number, reply: Reply | undefined): void {
    const micros = (this.monotonicMs() - beganMs) * 1000;
    const request = gate(argv);
    if (request.kind !== 'request' || request.keys.length === 0) return;
    // A blocking command that finds nothing returns null, which isn't sent while its client waits.
    const isAnswer = reply !== undefined && !(request.row.waits !== undefined && reply.kind === 'null');
    const cost = {
      tableId,
      keys: request.keys,
      micros,
      bytesIn: isAnswer ? requestBytes(argv) : 0,
      bytesOut: isAnswer ? encodedBytes(reply, 2) : 0,
    };
    for (const watcher of this.watchers) if (watcher.isOn) watcher.ran(cost);
  }
}

function sampled<Result>(uses: SampledUses, keysOf: () => readonly Buffer[], run: () => Result): Result {
  uses.touched(keysOf);
  try {
    return run();
  } finally {
    uses.ended();
  }
}

function isReading(argv: Args): boolean {
  const request = gate(argv);
  return request.kind === 'request' && isRead(request.row);
}
