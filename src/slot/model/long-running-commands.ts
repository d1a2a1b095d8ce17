/**
 * Commands that alone take longer than a node may be silent, such as one with a million arguments.
 *
 * A command can't yield the event loop. So the node announces beforehand how long it will be busy, and its peers wait. Every replica
 * announces for itself, because every replica applies the command.
 */
import { type Env, yieldToEventLoop } from '../../runtime/env.js';
import { weightOfInternalCommand } from './internal-commands.js';
import type { RequestBody } from './request-body.js';
import type { Argv } from './state-machine.js';

/** A command with fewer arguments ends before peers notice the silence. */
const LONG_RUNNING_ARGUMENTS_MIN = 20_000;
/** Time for one argument, on a slow or busy machine. */
const MS_PER_ARGUMENT = 0.02;
/** Time to read one entry of a collection, on such a machine. */
const MS_PER_ENTRY = 0.005;
/** A silent peer is given up after this time, whatever it announced. */
export const STALL_MS_MAX = 10_000;
/** Turns of the event loop to wait: the announcement is sent at the end of the first, and is on its way after the second. */
const ITERATIONS_TO_ANNOUNCE = 2;

/** How an entry's run shares the event loop. */
export interface LoopControl {
  shouldYield(): boolean;
  /** Announces to peers that this node will be silent for this long. */
  announceStall(forMs: number): void;
}

export type CommandWeigher = (argv: Argv) => number;
export const countArguments: CommandWeigher = (argv) => argv.length;

/** Announces a run that reads this many entries without a break, and resolves when the announcement has been sent. */
export async function announceLongRead(
  deps: Pick<LoopControl, 'announceStall'> & { readonly env: Pick<Env, 'defer'> },
  entries: number,
): Promise<void> {
  deps.announceStall(Math.min(entries * MS_PER_ENTRY, STALL_MS_MAX));
  for (let iteration = 0; iteration < ITERATIONS_TO_ANNOUNCE; iteration++) await yieldToEventLoop(deps.env);
}

/** Delays a heavy group until its announcement has been sent. */
export class StallAnnouncer {
  /** Weight of the group last passed to `mustWait`, all its commands together. */
  weight = 0;
  private bodyIndex = -1;
  private iterationsLeft = 0;

  constructor(
    private readonly loopControl: LoopControl,
    private readonly weigh = countArguments,
  ) {}

  /** Whether the group at this position must wait another turn. Call it in each turn until it returns false. */
  mustWait(position: number, body: RequestBody): boolean {
    if (this.bodyIndex !== position) {
      this.bodyIndex = position;
      const uninterruptedWeight = this.measureUninterruptedWeight(body);
      if (uninterruptedWeight < LONG_RUNNING_ARGUMENTS_MIN) return false;
      this.loopControl.announceStall(Math.min(uninterruptedWeight * MS_PER_ARGUMENT, STALL_MS_MAX));
      this.iterationsLeft = ITERATIONS_TO_ANNOUNCE;
    }
    return this.iterationsLeft-- > 0;
  }

  /** The weight that runs without a break: all of an atomic group, else the heaviest command. Also sets `weight`. */
  private measureUninterruptedWeight(body: RequestBody): number {
    if (body.kind === 'step') {
      this.weight = weightOfInternalCommand(body.command);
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
