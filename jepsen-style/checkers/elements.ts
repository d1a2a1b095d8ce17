/**
 * Conservation of list elements. Elements are only pushed and moved, never removed, so each one is accounted
 * for exactly, however many moves had an unknown outcome.
 */
import type { Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';

const SHOWN_MAX = 10;

/** The contents of all lists at one moment, by key. */
type Lists = Readonly<Record<string, readonly string[]>>;

/**
 * Operations: `push` (its elements, separated by spaces, are pushed atomically), `start` and `finish` (the
 * output is the moved element, or null; `finish` moves it to its final list, which is the operation's key),
 * and `list` (the output is all lists as JSON, read after the faults).
 */
export function checkElements(operations: readonly Operation[]): CheckResult[] {
  const acknowledged = operations.filter(({ outcome }) => outcome === 'ok');
  const snapshots = acknowledged.filter(({ f }) => f === 'list');
  const moves = acknowledged.filter(({ f, output }) => (f === 'start' || f === 'finish') && output !== null);
  const pushes = operations.filter(({ f }) => f === 'push');
  const problems = [
    ...repeatedMoves(moves),
    ...snapshots.flatMap(({ output, node }) =>
      checkSnapshot(JSON.parse(String(output)), pushes, moves).map((problem) => `node ${node}: ${problem}`),
    ),
  ];
  const summary = `${pushes.length} pushes and ${moves.length} moves, in ${snapshots.length} final reads`;
  if (problems.length > 0)
    return [
      fail('elements', `${problems.length} problems; ${summary}`, problems.slice(0, SHOWN_MAX).join('\n')),
    ];
  return [
    snapshots.length > 0 && moves.length > 0 ? pass('elements', summary) : invalid('elements', summary),
  ];
}

function repeatedMoves(moves: readonly Operation[]): string[] {
  const seen = new Set<string>();
  return moves.flatMap(({ f, output }) => {
    const isRepeated = seen.has(`${f} ${output}`);
    seen.add(`${f} ${output}`);
    return isRepeated ? [`${output} was returned by two ${f} moves`] : [];
  });
}

function checkSnapshot(lists: Lists, pushes: readonly Operation[], moves: readonly Operation[]): string[] {
  const problems: string[] = [];
  const keyOf = new Map<string, string>();
  for (const [key, elements] of Object.entries(lists)) {
    for (const element of elements) {
      if (keyOf.has(element)) problems.push(`${element} is duplicated, in ${keyOf.get(element)} and ${key}`);
      keyOf.set(element, key);
    }
  }
  const unexplained = new Set(keyOf.keys());
  for (const { input, outcome } of pushes) {
    const elements = String(input).split(' ');
    const found = elements.filter((element) => unexplained.delete(element)).length;
    if (outcome === 'ok' && found < elements.length) problems.push(`lost: the acknowledged push of ${input}`);
    else if (outcome === 'fail' && found > 0) problems.push(`present: the rejected push of ${input}`);
    else if (found > 0 && found < elements.length) problems.push(`partially applied: the push of ${input}`);
  }
  for (const element of unexplained) problems.push(`${element} was never pushed`);
  for (const { f, key, output } of moves) {
    const found = keyOf.get(String(output));
    if (f === 'finish' ? found !== key : found?.includes(':waiting:'))
      problems.push(`undone: the acknowledged ${f} move of ${output}, which is in ${found}`);
  }
  return problems;
}
