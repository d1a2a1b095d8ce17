/**
 * Checks that concurrent operations are strictly serializable: some order of them must respect real time and the
 * order of each connection, and must give the same replies in the model. An operation with an unknown outcome may be
 * left out. This is Wing and Gong's search, run breadth first so that it finds every possible final state.
 */
import { show } from '../commands/harness.js';
import { type Model, otherDatabaseOf } from './model.js';
import {
  abbreviate,
  commandsOf,
  describeLine,
  encode,
  keysOf,
  type Observation,
  type Operation,
  usesAnyKey,
} from './operations.js';

/** A key of a table, or all of its keys. */
type Access = readonly [table: string, key: string | undefined];

interface Entry extends Observation {
  readonly accesses: readonly Access[];
}

/** Returns the states that the operations may have led to, from any of `states`. Throws if there is none. */
export function possibleStates(states: readonly Model[], observations: readonly Observation[]): Model[] {
  const entries = observations
    .filter(({ result }) => result.kind !== 'rejected')
    .map((observation) => ({ ...observation, accesses: accessesOf(observation.operation) }));
  return independentGroups(entries).reduce(search, [...states]);
}

function search(initial: Model[], entries: readonly Entry[]): Model[] {
  const maskOf = (isIncluded: (entry: Entry) => boolean): number =>
    entries.reduce((mask, entry, at) => (isIncluded(entry) ? mask | (1 << at) : mask), 0);
  const required = maskOf(({ result }) => result.kind === 'done');
  const predecessors = entries.map((entry) => maskOf((other) => mustPrecede(other, entry)));
  // The states after each set of operations. A set is visited after all of its subsets.
  const reached = new Map([[0, initial]]);
  const final: Model[] = [];
  let explain = (): string => '';
  for (const [done, states] of reached)
    for (const state of states) {
      for (const [at, entry] of entries.entries()) {
        const next = done | (1 << at);
        if (next === done || (predecessors[at]! & ~done) !== 0) continue;
        const after = state.fork();
        const expected = after.run(entry.caller, entry.operation);
        if (entry.result.kind !== 'done' || expected.matches(entry.result.reply))
          reached.set(next, addDistinct(reached.get(next) ?? [], after));
        else explain = () => `${describe(entry)}, expected ${abbreviate(expected.describe())}`;
      }
      if ((required & ~done) !== 0) continue;
      const ended = state.fork();
      ended.endWatches();
      addDistinct(final, ended);
    }
  if (final.length > 0) return final;
  throw new Error([`differs from the model: ${explain()}`, ...entries.map(describe)].join('\n  '));
}

function addDistinct(states: Model[], state: Model): Model[] {
  if (!states.some((other) => other.equals(state))) states.push(state);
  return states;
}

/** An operation with an unknown outcome may take effect at any later time. */
function mustPrecede(first: Entry, second: Entry): boolean {
  if (first.result.kind !== 'done') return false;
  return first.end < second.start || (first.caller === second.caller && first.start < second.start);
}

function arePipelined(one: Entry, other: Entry): boolean {
  return one.caller === other.caller && one.start < other.end && other.start < one.end;
}

/** Operations that share neither a key nor a pipeline can be checked separately. */
function independentGroups(entries: readonly Entry[]): Entry[][] {
  let groups: Entry[][] = [];
  for (const entry of entries) {
    const joined = groups.filter((group) =>
      group.some((other) => overlap(entry, other) || arePipelined(entry, other)),
    );
    groups = [...groups.filter((group) => !joined.includes(group)), [...joined.flat(), entry]];
  }
  return groups;
}

function overlap(one: Entry, other: Entry): boolean {
  return one.accesses.some(([table, key]) =>
    other.accesses.some(
      ([otherTable, otherKey]) =>
        table === otherTable && (key === otherKey || key === undefined || otherKey === undefined),
    ),
  );
}

function accessesOf(operation: Operation): Access[] {
  if (operation.kind === 'watch') return operation.keys.map((key) => [operation.table, key]);
  const accesses = commandsOf(operation).flatMap(({ table, line }) =>
    (usesAnyKey(line) ? [undefined] : keysOf(line)).flatMap((key): Access[] => [
      [table, key],
      [otherDatabaseOf(line) ?? table, key],
    ]),
  );
  return operation.kind === 'multi' && operation.watch
    ? [...accesses, ...accessesOf(operation.watch)]
    : accesses;
}

export function describe({ caller, operation, result, start, end }: Observation): string {
  const outcome = result.kind === 'done' ? abbreviate(show(result.reply)) : `${result.kind}: ${result.error}`;
  const lines = encode(operation).map(describeLine).join('; ');
  return `[${start}..${end}] client ${caller.number} in ${operation.table}: ${lines} => ${outcome}`;
}
