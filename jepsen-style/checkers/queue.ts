/**
 * Checker for the `queue` workload. Each pushed value must be delivered to at most one client. Each
 * acknowledged value must be delivered, except that every pop with an unknown outcome may account for one
 * missing value.
 */
import type { Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';

const SHOWN_MAX = 10;

/**
 * Checks a history of `push` operations (the input is the value) and `pop` operations (the output is the
 * value, or null on timeout). The history must end with the queues drained.
 */
export function checkQueue(operations: readonly Operation[]): CheckResult[] {
  const pushes = new Map(operations.filter(({ f }) => f === 'push').map((push) => [push.input, push]));
  const pops = operations.filter(({ f }) => f === 'pop');
  const delivered = new Set<Operation['output']>();
  const problems: string[] = [];
  for (const { output, node, start, end } of pops) {
    if (output === null) continue;
    const push = pushes.get(output);
    const where = `${output} through node ${node} [${start}..${end}]`;
    if (push === undefined) problems.push(`never pushed: ${where}`);
    else if (push.outcome === 'fail') problems.push(`rejected (${push.error}) but delivered: ${where}`);
    else if (end < push.start) problems.push(`delivered before it was pushed: ${where}`);
    if (delivered.has(output)) problems.push(`delivered twice: ${where}`);
    delivered.add(output);
  }
  const unknownPops = pops.filter(({ outcome }) => outcome === 'unknown').length;
  const missing = [...pushes.values()].filter(
    ({ outcome, input }) => outcome === 'ok' && !delivered.has(input),
  );
  if (missing.length > unknownPops)
    problems.push(...missing.map(({ input, key }) => `acknowledged but never delivered: ${input} of ${key}`));
  const summary = `${delivered.size} delivered, ${missing.length} missing, ${unknownPops} pops with an unknown outcome`;
  if (problems.length > 0)
    return [
      fail('queue', `${problems.length} problems; ${summary}`, problems.slice(0, SHOWN_MAX).join('\n')),
    ];
  return [delivered.size > 0 ? pass('queue', summary) : invalid('queue', summary)];
}
