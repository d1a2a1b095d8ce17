/**
 * Tracks the states that the cluster may be in, and decides which failures the guarantees allow
 * (docs/reference/guarantees.md).
 */
import type { Reply } from '../../src/resp/reply.js';
import { describe, possibleStates } from './checker.js';
import { isInconclusive } from './client.js';
import { Model } from './model.js';
import {
  type Caller,
  type Command,
  command,
  commandsOf,
  isBlocking,
  keysOf,
  type Observation,
  onlyReads,
} from './operations.js';
import { textOf } from './replies.js';
import { DATABASES } from './rounds.js';
import type { Target } from './target.js';

/** The rejections that need no event to explain them. */
const ALWAYS_ALLOWED = /^(NOPERM|EXECABORT)/;

export class Oracle {
  /** There are several states if the replies so far leave the order of some operations open. */
  states: readonly Model[];

  constructor(private readonly target: Pick<Target, 'wallMs' | 'count'>) {
    this.states = [new Model(target.wallMs())];
  }

  get model(): Model {
    return this.states[0]!;
  }

  knows(table: string): boolean {
    return this.model.tables.has(table);
  }

  /** Stops checking a table whose contents the guarantees no longer determine. */
  forget(table: string): void {
    // Keys move between the numbered databases.
    for (const name of DATABASES.includes(table) ? DATABASES : [table])
      for (const state of this.states) state.tables.delete(name);
  }

  /** `isCalm` means that nothing has disturbed the cluster, so that every operation must succeed in time. */
  check(observations: readonly Observation[], isCalm: boolean): void {
    const writers = observations.filter(({ operation }) => !commandsOf(operation).every(onlyReads));
    const isContended = (one: Observation): boolean => writers.some((other) => other !== one);
    const checked = observations.flatMap((one) => this.interpret(one, isCalm, isContended(one)));
    this.states = possibleStates(this.states, checked);
  }

  checkOne(caller: Caller, operation: Command, reply: Reply): void {
    this.check([{ caller, operation, result: { kind: 'done', reply }, start: 0, end: 0 }], false);
  }

  private interpret(observation: Observation, isCalm: boolean, isContended: boolean): Observation[] {
    const { operation, result, end } = observation;
    const { table } = operation;
    const isChecked = this.knows(table) || operation.kind === 'multi';
    this.target.count(`operations ${isChecked ? result.kind : 'unchecked'}`);
    if (result.kind !== 'done') this.target.count(`error ${result.error.slice(0, 50)}`);
    if (isCalm && result.kind !== 'done' && !ALWAYS_ALLOWED.test(result.error))
      throw new Error(`avoidable error: ${describe(observation)}`);
    // The limit of an unchecked table does not keep up with its size.
    const isFull = result.kind === 'done' && textOf(result.reply).startsWith('OOM');
    if (isFull && commandsOf(operation).some((one) => !this.knows(one.table))) return [];
    if (commandsOf(operation).some(({ line }) => /^ft\.(create|drop)/.test(line[0]!))) {
      // MULTI rejects the orders of search commands that it cannot keep.
      if (result.kind === 'done' && result.reply.kind === 'error' && operation.kind === 'multi') return [];
      // A failed change of an index may have been applied in part.
      if (
        result.kind !== 'done' ||
        (result.reply.kind === 'array' && result.reply.items.some(isInconclusive))
      )
        this.forget(table);
    }
    const waiting = result.kind === 'rejected' ? [] : possibleEffectsOfWaiting(observation);
    if (result.kind !== 'done' || result.reply.kind !== 'null') return [observation, ...waiting];
    // EXEC may abort if a watched key only might have changed.
    if (operation.kind === 'multi' && operation.watch !== undefined) {
      this.target.count('watch conflicts');
      return isCalm && !isContended ? [observation] : [];
    }
    // A blocking command that timed out must have had nothing to take until the end.
    if (operation.kind !== 'command' || !isBlocking(operation.line)) return [observation];
    return isCalm ? [{ ...observation, start: end }, ...waiting] : waiting;
  }
}

/** XREADGROUP creates its consumer when it starts to wait, provided that it has reached a leader. */
function possibleEffectsOfWaiting(observation: Observation): Observation[] {
  if (observation.operation.kind !== 'command') return [];
  const { table, line } = observation.operation;
  if (line[0] !== 'xreadgroup' || !isBlocking(line)) return [];
  return keysOf(line).map((key) => ({
    ...observation,
    operation: command(table, ['xgroup', 'createconsumer', key, line[2]!, line[3]!]),
    result: { kind: 'unknown', error: 'the command may have waited' },
  }));
}
