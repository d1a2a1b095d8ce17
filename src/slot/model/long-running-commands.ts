/**
 * Stall announcements for long-running commands. A command cannot yield the event loop, so a very large one
 * (a million arguments, for example) keeps the node silent for long enough that its peers would consider it
 * down.
 *
 * To prevent that, the node first announces how long it expects to stall, and its peers extend their
 * timeouts. Each replica makes its own announcement, because each replica applies the command.
 */
import { type Env, yieldToEventLoop } from '../../runtime/env.js';
import { weightOfInternalCommand } from './internal-commands.js';
import type { RequestBody } from './request-body.js';
import type { Argv } from './state-machine.js';

/** A command with fewer arguments finishes before peers notice the stall. */
const LONG_RUNNING_ARGUMENTS_MIN = 20_000;
/** Estimated time to process one argument on a slow or busy host. */
const MS_PER_ARGUMENT = 0.02;
/** Estimated time to read one collection entry on a slow or busy host. */
const MS_PER_ENTRY = 0.005;
/** Peers wait at most this long for a silent node, regardless of the stall that it announced. */
export const STALL_MS_MAX = 10_000;
/**
 * Event loop iterations to wait after an announcement. It is flushed at the end of the first iteration and is
 * in transit after the second.
 */
const ITERATIONS_TO_ANNOUNCE = 2;

/** Lets the code that applies an entry share the event loop with other work. */
export interface LoopControl {
  /** Returns true if the time budget of the current event loop iteration is used up. */
  shouldYield(): boolean;
  /** Announces to peers that this node will be unresponsive for this long. */
  announceStall(forMs: number): void;
}

/** Returns a command's *weight*: its estimated cost, measured in arguments. */
export type CommandWeigher = (argv: Argv) => number;
export const countArguments: CommandWeigher = (argv) => argv.length;

/** Returns the stall to announce for an uninterrupted read of this many collection entries. */
export function stallMsOfRead(entries: number): number {
  return entries * MS_PER_ENTRY;
}

/** Returns the stall to announce for an uninterrupted command of this weight, or 0. */
export function stallMsOfArguments(weight: number): number {
  return weight < LONG_RUNNING_ARGUMENTS_MIN ? 0 : Math.min(weight * MS_PER_ARGUMENT, STALL_MS_MAX);
}

/** Announces a stall, and resolves once the announcement has been sent. */
export async function announceAndWait(
  deps: Pick<LoopControl, 'announceStall'> & { readonly env: Pick<Env, 'defer'> },
  stallMs: number,
): Promise<void> {
  deps.announceStall(Math.min(stallMs, STALL_MS_MAX));
  for (let iteration = 0; iteration < ITERATIONS_TO_ANNOUNCE; iteration++) await yieldToEventLoop(deps.env);
}

/** Announces a long-running request body, and delays it until the announcement has been sent. */
export class StallAnnouncer {
  /** Total weight of all commands in the body that was last passed to `mustWait`. */
  weight = 0;
  private bodyIndex = -1;
  private iterationsLeft = 0;

  constructor(
    private readonly loopControl: LoopControl,
    private readonly weigh = countArguments,
    private readonly weighInternal = weightOfInternalCommand,
  ) {}

  /**
   * Returns true if the body must wait for another event loop iteration. `position` is the body's index among
   * those that the caller is processing; a new value starts a new check. Call it once per iteration until it
   * returns false.
   */
  mustWait(position: number, body: RequestBody): boolean {
    if (this.bodyIndex !== position) {
      this.bodyIndex = position;
      const stallMs = stallMsOfArguments(this.measureUninterruptedWeight(body));
      if (stallMs === 0) return false;
      this.loopControl.announceStall(stallMs);
      this.iterationsLeft = ITERATIONS_TO_ANNOUNCE;
    }
    return this.iterationsLeft-- > 0;
  }

  /**
   * Returns the weight that runs without interruption: the total for an atomic batch, otherwise that of the
   * heaviest command. Also sets `weight`. A body of kind `'step'` holds a single internal command, such as a
   * transaction's commit.
   */
  private measureUninterruptedWeight(body: RequestBody): number {
    if (body.kind === 'step') {
      this.weight = this.weighInternal(body.command);
      return this.weight;
    }
    const { kind, commands } = body;
    let maxWeight = 0;
    this.weight = 0;
    for (const argv of commands) {
      const weight = this.weigh(argv);
      this.weight += weight;
      if (weight > maxWeight) maxWeight = weight;
    }
    return kind === 'atomic' ? this.weight : maxWeight;
  }
}
