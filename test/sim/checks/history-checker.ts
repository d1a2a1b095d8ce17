/**
 * Checks the client history of a run: every key must be linearizable, and every counter and append-only log
 * must be exact.
 *
 * Counters and logs go through the linearizability search too. If their history is too long for the search,
 * only the linear-time checks apply.
 */
import { explain } from '../../../jepsen-style/checkers/explain.js';
import { checkLinearizable } from '../../../jepsen-style/checkers/linearizable.js';
import type { History, Recorded } from '../history.js';
import { type Action, keyModel } from './key-model.js';

export interface HistoryVerdict {
  readonly keys: number;
  /** Keys for which the search exhausted its budget. */
  readonly undecided: readonly string[];
  /** A description of each violation. */
  readonly violations: readonly string[];
}

const STEPS_MAX = 200_000;

export function checkHistory(history: History): HistoryVerdict {
  const undecided: string[] = [];
  const violations: string[] = [];
  for (const [key, list] of history.keys) {
    if (key.startsWith('count')) violations.push(...counterViolations(key, list));
    if (key.startsWith('log')) violations.push(...logViolations(key, list));
    violations.push(...sessionViolations(key, list));
    const verdict = checkLinearizable(keyModel, list, STEPS_MAX);
    if (verdict.kind === 'unknown') undecided.push(key);
    if (verdict.kind === 'illegal')
      violations.push(`key ${key} is not linearizable\n${explain(keyModel, list, verdict.prefix)}`);
  }
  return { keys: history.keys.size, undecided, violations };
}

/**
 * For a key that only INCR and GET touch, checks that acknowledged <= final <= acknowledged + unknown, and
 * that no result occurs twice.
 */
function counterViolations(key: string, list: readonly Recorded[]): string[] {
  if (list.some(({ action }) => action.kind !== 'increment' && action.kind !== 'get')) return [];
  const increments = list.filter(({ action }) => action.kind === 'increment');
  const results = new Set<number>();
  for (const { action } of increments) {
    const result = (action as Action & { kind: 'increment' }).result;
    if (result === undefined) continue;
    if (results.has(result)) return [`${key}: two increments returned ${result}`];
    results.add(result);
  }
  const final = Number(finalValue(list) ?? 0);
  if (final >= results.size && final <= increments.length) return [];
  return [`${key}: ${final} at the end, ${results.size} acknowledged, ${increments.length} possible`];
}

/**
 * For a key that only APPEND and GET touch, checks that each acknowledged value (`session-number;`) occurs
 * once, in session order.
 */
function logViolations(key: string, list: readonly Recorded[]): string[] {
  if (list.some(({ action }) => action.kind !== 'append' && action.kind !== 'get')) return [];
  const values = (finalValue(list) ?? '').split(';').slice(0, -1);
  const violations: string[] = [];
  const seen = new Set(values.map((value) => `${value};`));
  if (seen.size !== values.length) violations.push(`${key}: duplicate value: ${values.join(' ')}`);
  const possible = new Set<string>();
  for (const { action } of list) {
    if (action.kind !== 'append') continue;
    possible.add(action.value);
    if (action.length !== undefined && !seen.has(action.value))
      violations.push(`${key}: acknowledged ${action.value} is lost`);
  }
  for (const value of seen)
    if (!possible.has(value)) violations.push(`${key}: ${value} was rejected or never sent`);
  const newest = new Map<string, number>();
  for (const value of values) {
    const [session, number] = value.split('-') as [string, string];
    if (Number(number) < (newest.get(session) ?? -1))
      violations.push(`${key}: ${value} out of its session's order`);
    newest.set(session, Number(number));
  }
  return violations;
}

/**
 * Checks that one connection's commands on a key run in the order sent, even if they are pipelined.
 * Linearizability alone does not require that. A read must not see a later write of its own session, or a
 * value that its own session has already overwritten.
 */
function sessionViolations(key: string, list: readonly Recorded[]): string[] {
  const violations: string[] = [];
  const writes = list.filter(({ action }) => action.kind === 'set');
  const byValue = new Map(writes.map((write) => [(write.action as Action & { kind: 'set' }).value, write]));
  for (const read of list) {
    const found = read.action.kind === 'get' ? read.action.found : undefined;
    const write = typeof found === 'string' ? byValue.get(found) : undefined;
    if (write === undefined || write.label !== read.label) continue;
    const between = (other: Recorded): boolean =>
      other.label === read.label &&
      other.end !== Infinity &&
      other.start > write.start &&
      other.start < read.start;
    if (write.start > read.start)
      violations.push(`${key}: ${read.label} read ${found}, which it wrote later`);
    else if (writes.some(between))
      violations.push(`${key}: ${read.label} read ${found}, which it had overwritten`);
  }
  return violations;
}

/** Returns the result of the last read. Every run ends with a read of each key. */
function finalValue(list: readonly Recorded[]): string | null {
  let last: Recorded | undefined;
  for (const recorded of list) {
    if (recorded.action.kind === 'get' && recorded.end !== Infinity && recorded.end > (last?.end ?? 0))
      last = recorded;
  }
  return (last?.action as (Action & { kind: 'get' }) | undefined)?.found ?? null;
}
