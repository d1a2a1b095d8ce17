/**
 * Explains why a history is not linearizable. The report shows the longest linearizable prefix, the
 * operations that would have to come next but cannot, and a minimized history that still contains the
 * violation.
 *
 * Minimization only applies changes that preserve linearizability: `Model.mayDrop`, `Model.weaken`, and
 * truncation, which turns in-flight operations into operations with an unknown outcome. A violation in the
 * minimized history therefore proves a violation in the original. The result is minimal only with respect to
 * these changes and the step budget.
 */
import { checkLinearizable, type TimedAction } from './linearizable.js';
import type { Model, State } from './models.js';

const STEPS_MAX = 100_000;
const PREFIX_LINES_MAX = 12;

/** An action with a label for reports, such as its process and node. */
export interface LabeledAction<Action> extends TimedAction<Action> {
  readonly label: string;
}

export function explain<Action>(
  model: Model<Action>,
  history: readonly LabeledAction<Action>[],
  prefix: readonly number[],
): string {
  const lines: string[] = [];
  const shown = prefix.slice(-PREFIX_LINES_MAX);
  lines.push(`longest linearizable prefix: ${prefix.length} of ${history.length} operations`);
  if (shown.length < prefix.length) lines.push(`  ... ${prefix.length - shown.length} earlier operations`);
  for (const index of shown) lines.push(`  ${describe(model, history[index]!)}`);
  const state = stateAfter(model, history, prefix);
  lines.push(
    `then the state is ${state === null ? 'nil' : JSON.stringify(state)}, and none of these can follow:`,
  );
  for (const operation of nextCandidates(history, prefix)) lines.push(`  ${describe(model, operation)}`);
  const small = minimize(model, history);
  lines.push(`minimized to ${small.length} operations, still not linearizable:`);
  for (const operation of small) lines.push(`  ${describe(model, operation)}`);
  return lines.join('\n');
}

/**
 * Returns the smallest non-linearizable history that the allowed changes produce. `history` must not be
 * linearizable.
 */
export function minimize<Action, Timed extends TimedAction<Action>>(
  model: Model<Action>,
  history: readonly Timed[],
): readonly Timed[] {
  const inOrder = [...history].sort((a, b) => a.start - b.start);
  let current = weakened(model, shortestIllegalPrefix(model, inOrder));
  let chunk = Math.ceil(current.length / 2);
  while (chunk >= 1) {
    const smaller = withoutChunks(model, current, chunk);
    if (chunk === 1 && smaller.length === current.length) break;
    if (smaller.length === current.length || chunk > smaller.length) chunk = Math.ceil(chunk / 2);
    current = smaller;
  }
  return current;
}

/** Finds the earliest point at which the history can be truncated and still not be linearizable. */
function shortestIllegalPrefix<Action, Timed extends TimedAction<Action>>(
  model: Model<Action>,
  history: readonly Timed[],
): readonly Timed[] {
  const ends = history.map((operation) => operation.end).filter((end) => end !== Infinity);
  ends.sort((a, b) => a - b);
  let low = 0;
  let high = ends.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isIllegal(model, truncateAfter(history, ends[middle]!))) high = middle;
    else low = middle + 1;
  }
  const truncated = truncateAfter(history, ends[high] ?? Infinity);
  return isIllegal(model, truncated) ? truncated : history;
}

/**
 * Drops operations that start after `time`, and marks those in flight as unknown. They can keep their
 * recorded results: if they are linearized at all, they behave as in the full history.
 */
function truncateAfter<Timed extends TimedAction<unknown>>(history: readonly Timed[], time: number): Timed[] {
  return history
    .filter((operation) => operation.start < time)
    .map((operation) => (operation.end <= time ? operation : { ...operation, end: Infinity }));
}

function weakened<Action, Timed extends TimedAction<Action>>(
  model: Model<Action>,
  history: readonly Timed[],
): readonly Timed[] {
  const weaker = (operation: Timed): Timed => {
    const action = model.weaken(operation.action);
    return action === undefined ? operation : { ...operation, action };
  };
  const all = history.map(weaker);
  if (isIllegal(model, all)) return all;
  return history.reduce<readonly Timed[]>((current, operation, index) => {
    const one = weaker(operation);
    const changed = current.with(index, one);
    return one !== operation && isIllegal(model, changed) ? changed : current;
  }, history);
}

/** Makes one pass over the history, and tries to remove each group of `chunk` consecutive operations. */
function withoutChunks<Action, Timed extends TimedAction<Action>>(
  model: Model<Action>,
  history: readonly Timed[],
  chunk: number,
): readonly Timed[] {
  let current = history;
  for (let from = 0; from < current.length;) {
    const remaining = dropRemovable(model, current, from, from + chunk);
    if (remaining.length < current.length && isIllegal(model, remaining)) current = remaining;
    else from += chunk;
  }
  return current;
}

/**
 * Drops operations one at a time, because whether an operation may be dropped depends on the remaining ones.
 */
function dropRemovable<Action, Timed extends TimedAction<Action>>(
  model: Model<Action>,
  history: readonly Timed[],
  from: number,
  to: number,
): readonly Timed[] {
  let remaining = history;
  for (const operation of history.slice(from, to)) {
    const others = remaining.filter((other) => other !== operation);
    const mayDrop = model.mayDrop(
      operation.action,
      others.map((other) => other.action),
    );
    if (mayDrop) remaining = others;
  }
  return remaining;
}

function isIllegal<Action>(model: Model<Action>, history: readonly TimedAction<Action>[]): boolean {
  return checkLinearizable(model, history, STEPS_MAX).kind === 'illegal';
}

/**
 * Returns the completed operations outside the prefix that were called before any other operation outside the
 * prefix returned.
 */
function nextCandidates<Action>(
  history: readonly LabeledAction<Action>[],
  prefix: readonly number[],
): LabeledAction<Action>[] {
  const placed = new Set(prefix);
  const left = history.filter((operation, index) => !placed.has(index) && operation.end !== Infinity);
  const firstEnd = left.reduce((min, operation) => Math.min(min, operation.end), Infinity);
  return left.filter((operation) => operation.start < firstEnd);
}

function stateAfter<Action>(
  model: Model<Action>,
  history: readonly TimedAction<Action>[],
  order: readonly number[],
): State {
  return order.reduce<State>(
    (state, index) => model.step(state, history[index]!.action) ?? null,
    model.initial,
  );
}

function describe<Action>(model: Model<Action>, operation: LabeledAction<Action>): string {
  const end = operation.end === Infinity ? '?' : operation.end;
  return `[${operation.start}..${end}] ${operation.label}: ${model.describe(operation.action)}`;
}
