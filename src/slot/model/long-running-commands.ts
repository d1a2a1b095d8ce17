/**
 * Commands that alone take longer than a node may be silent, such as one with a million arguments.
 *
 * A command can't yield the event loop. So the node announces beforehand how long it will be busy, and its peers wait. Every replica
 * announces for itself, because every replica applies the command.
 */
import { type Env, nextTurn } from '../../runtime/env.js';
import { weightOfStep } from './internal-commands.js';
import type { Group } from './request-body.js';
import type { Argv } from './state-machine.js';

/** A command with fewer arguments ends before peers notice the silence. */
const ARGUMENTS_MIN = 20_000;
/** Time for one argument, on a slow or busy machine. */
const ARGUMENT_MS = 0.02;
/** Time to read one entry of a collection, on such a machine. */
const ENTRY_MS = 0.005;
/** A silent peer is given up after this time, whatever it announced. */
export const BUSY_MS_MAX = 10_000;
/** Turns of the event loop to wait: the announcement is sent at the end of the first, and is on its way after the second. */
const TURNS_TO_SAY = 2;

/** How an entry's run shares the event loop. */
export interface Pace {
  isTurnSpent(): boolean;
  /** Announces to peers that this node will be silent for this long. */
  announceBusy(forMs: number): void;
}

export type Weigh = (argv: Argv) => number;
export const countArguments: Weigh = (argv) => argv.length;

/** Announces a run that reads this many entries without a break, and resolves when the announcement has been sent. */
export async function announceReading(
  host: Pick<Pace, 'announceBusy'> & { readonly env: Pick<Env, 'defer'> },
  entries: number,
): Promise<void> {
  host.announceBusy(Math.min(entries * ENTRY_MS, BUSY_MS_MAX));
  for (let turn = 0; turn < TURNS_TO_SAY; turn++) await nextTurn(host.env);
}

/** Delays a heavy group until its announcement has been sent. */
export class Announcements {
  /** Weight of the group last passed to `mustWait`, all its commands together. */
  weight = 0;
  private group = -1;
  private turnsLeft = 0;

  constructor(
    private readonly pace: Pace,
    private readonly weigh = countArguments,
  ) {}

  /** Whether the group at this position must wait another turn. Call it in each turn until it returns false. */
  mustWait(position: number, group: Group): boolean {
    if (this.group !== position) {
      this.group = position;
      const inOnePiece = this.weighPiece(group);
      if (inOnePiece < ARGUMENTS_MIN) return false;
      this.pace.announceBusy(Math.min(inOnePiece * ARGUMENT_MS, BUSY_MS_MAX));
      this.turnsLeft = TURNS_TO_SAY;
    }
    return this.turnsLeft-- > 0;
  }

  /** The weight that runs without a break: all of an atomic group, else the heaviest command. Also sets `weight`. */
  private weighPiece(group: Group): number {
    if (group.kind === 'step') {
      this.weight = weightOfStep(group.step);
      return this.weight;
    }
    const { kind, commands } = group;
    let most = 0;
    this.weight = 0;
    for (const argv of commands) {
      const weight = this.weigh(argv);
      this.weight += weight;
      if (weight > most) most = weight;
    }
    return kind === 'atomic' ? this.weight : most;
  }
}
