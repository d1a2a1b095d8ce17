/**
 * Checker for counters that start at zero and are only changed by INCR. Every acknowledged increment must
 * count exactly once, and an increment with an unknown outcome at most once.
 *
 * The results of increments are unique and reveal their order, so no search is needed:
 * - An observed value is at least the number of increments acknowledged before the request, and at most the
 *   number sent before the reply.
 * - Values respect real time. An operation that starts after another has ended sees a greater value (a read
 *   may see the same value).
 *
 * For the final reads this means: acknowledged <= final <= acknowledged + unknown.
 */
import type { Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';

const SHOWN_MAX = 10;

/**
 * Checks a history of `increment` operations (the output is the new value) and `read` operations (the output
 * is the value, or null if the key is absent).
 */
export function checkCounter(operations: readonly Operation[]): CheckResult[] {
  const counters = new Map<string, Operation[]>();
  for (const operation of operations) {
    const list = counters.get(operation.key);
    if (list) list.push(operation);
    else counters.set(operation.key, [operation]);
  }
  const problems = [...counters].flatMap(([key, list]) => counterProblems(key, list));
  const increments = operations.filter((operation) => operation.f === 'increment');
  const acknowledged = increments.filter((operation) => operation.outcome === 'ok').length;
  const unknown = increments.filter((operation) => operation.outcome === 'unknown').length;
  const summary = `${counters.size} counters, ${acknowledged} acknowledged, ${unknown} unknown`;
  if (problems.length > 0) {
    return [
      fail('counter', `${problems.length} problems; ${summary}`, problems.slice(0, SHOWN_MAX).join('\n')),
    ];
  }
  const unread = [...counters].filter(([, list]) => !isReadAtEnd(list));
  if (unread.length > 0)
    return [invalid('counter', `${unread.length} counters not read at the end; ${summary}`)];
  return [pass('counter', `every acknowledged INCR counted once: ${summary}`)];
}

function isReadAtEnd(list: readonly Operation[]): boolean {
  const ends = list.filter((operation) => operation.outcome === 'ok' && operation.f === 'increment');
  const last = ends.reduce((latest, operation) => Math.max(latest, operation.end), -1);
  return list.some(
    (operation) => operation.f === 'read' && operation.outcome === 'ok' && operation.start > last,
  );
}

function counterProblems(key: string, list: readonly Operation[]): string[] {
  return [...repeatedResults(key, list), ...outOfBounds(key, list), ...outOfOrder(key, list)];
}

function repeatedResults(key: string, list: readonly Operation[]): string[] {
  const results = new Set<number>();
  const problems: string[] = [];
  for (const operation of list) {
    if (operation.f !== 'increment' || operation.outcome !== 'ok') continue;
    const result = observedValue(operation);
    if (results.has(result))
      problems.push(`${key}: two increments returned ${result}, the second ${formatOrigin(operation)}`);
    results.add(result);
  }
  return problems;
}

/**
 * Checks each value against the number of increments that were definitely applied and the number that may
 * have been.
 */
function outOfBounds(key: string, list: readonly Operation[]): string[] {
  const problems: string[] = [];
  const minAtStart = new Map<Operation, number>();
  let sent = 0;
  let acknowledged = 0;
  for (const { operation, isStart } of eventsOf(list)) {
    const isIncrement = operation.f === 'increment';
    if (isStart) {
      minAtStart.set(operation, acknowledged + (isIncrement ? 1 : 0));
      if (isIncrement && operation.outcome !== 'fail') sent++;
      continue;
    }
    if (operation.outcome !== 'ok') continue;
    if (isIncrement) acknowledged++;
    const value = observedValue(operation);
    const min = minAtStart.get(operation)!;
    // The negated comparison also rejects NaN.
    if (!(value >= min && value <= sent)) {
      problems.push(`${key}: ${value} seen, ${min}..${sent} possible, ${formatOrigin(operation)}`);
    }
  }
  return problems;
}

/** Checks that no operation sees less than a value that was returned before it started. */
function outOfOrder(key: string, list: readonly Operation[]): string[] {
  const problems: string[] = [];
  const greatestAtStart = new Map<Operation, number>();
  let greatest = 0;
  for (const { operation, isStart } of eventsOf(list)) {
    if (isStart) {
      greatestAtStart.set(operation, greatest);
      continue;
    }
    if (operation.outcome !== 'ok') continue;
    const value = observedValue(operation);
    const before = greatestAtStart.get(operation)!;
    if (value < before || (value === before && operation.f === 'increment')) {
      problems.push(`${key}: ${value} returned after ${before} was already seen, ${formatOrigin(operation)}`);
    }
    greatest = Math.max(greatest, value);
  }
  return problems;
}

function eventsOf(list: readonly Operation[]): { operation: Operation; isStart: boolean; at: number }[] {
  const events = list.flatMap((operation) => [
    { operation, isStart: true, at: operation.start },
    { operation, isStart: false, at: operation.end },
  ]);
  return events.filter((event) => event.at !== Infinity).sort((a, b) => a.at - b.at);
}

function observedValue(operation: Operation): number {
  return operation.output === null ? 0 : Number(operation.output);
}

function formatOrigin(operation: Operation): string {
  return `by process ${operation.process} through node ${operation.node} [${operation.start}..${operation.end}]`;
}
