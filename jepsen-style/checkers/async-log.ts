/**
 * Checker for the `async` workload: verifies which writes an async table may lose in a failover.
 *
 * Clients push unique values to lists. RPUSH returns the new length, so every acknowledged push has a known
 * position. The checker verifies that:
 * - Every surviving value is at its acknowledged position. This implies that a leader only loses a suffix of
 *   its writes, because losing an earlier value would shift the later ones.
 * - The nodes report their losses: at least the number of lost acknowledged writes, and at most that number
 *   plus the missing writes with an unknown outcome.
 * - No write is lost after WAIT confirmed it on a majority, counting the leader.
 */
import type { Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';

const SHOWN_MAX = 10;

export interface FinalLists {
  /** The lists as read from each node, by key. */
  readonly byNode: ReadonlyMap<number, ReadonlyMap<string, readonly string[]>>;
  /** Number of lost writes that the nodes reported, summed over all restarts. */
  readonly reportedLost: number;
}

/**
 * Checks a history of `push` operations (`input` is the value, `output` its position) and `wait` operations
 * (`input` is the value pushed just before, `output` the number of followers that have it).
 */
export function checkAsyncLog(operations: readonly Operation[], final: FinalLists): CheckResult[] {
  const pushes = operations.filter(({ f }) => f === 'push');
  const [first] = final.byNode.values();
  if (first === undefined) return [invalid('async-log', 'no list was read at the end')];
  return [
    checkPositions(pushes, first),
    checkReplicas(final),
    checkCount(pushes, first, final.reportedLost),
    ...checkWaits(operations, final.byNode.size, first),
  ];
}

type Lists = ReadonlyMap<string, readonly string[]>;

function checkPositions(pushes: readonly Operation[], lists: Lists): CheckResult {
  const problems: string[] = [];
  const byValue = new Map(pushes.map((push) => [String(push.input), push]));
  for (const [key, values] of lists) {
    const seen = new Set<string>();
    values.forEach((value, at) => {
      const push = byValue.get(value);
      if (seen.has(value)) problems.push(`duplicate: ${value} in ${key}`);
      seen.add(value);
      if (push === undefined || push.key !== key) problems.push(`never pushed: ${value} in ${key}`);
      else if (push.outcome === 'fail')
        problems.push(`rejected (${push.error}) but present: ${value} in ${key}`);
      else if (push.outcome === 'ok' && push.output !== at + 1)
        problems.push(
          `${value} was acknowledged at position ${push.output} of ${key}, but is at position ${at + 1}`,
        );
    });
  }
  const { acknowledged, lost } = countLosses(pushes, lists);
  const summary = `${acknowledged} pushes acknowledged, ${lost} of them lost, all suffixes`;
  if (problems.length === 0) return pass('async-log', summary);
  return fail('async-log', `${problems.length} problems`, problems.slice(0, SHOWN_MAX).join('\n'));
}

function checkReplicas({ byNode }: FinalLists): CheckResult {
  const texts = [...byNode].map(([node, lists]) => [node, JSON.stringify([...lists].sort())] as const);
  const different = texts.filter(([, text]) => text !== texts[0]![1]).map(([node]) => node);
  if (different.length === 0) return pass('replicas', `${texts.length} nodes returned the same lists`);
  return fail('replicas', `node ${texts[0]![0]} and nodes ${different.join()} read different lists`);
}

function checkCount(pushes: readonly Operation[], lists: Lists, reportedLost: number): CheckResult {
  const { lost, unknown } = countLosses(pushes, lists);
  const summary = `nodes reported ${reportedLost} lost writes; ${lost} acknowledged writes and ${unknown} with an unknown outcome are missing`;
  return reportedLost >= lost && reportedLost <= lost + unknown
    ? pass('cut-count', summary)
    : fail('cut-count', summary);
}

/** Returns no result if the history has no acknowledged WAIT. */
function checkWaits(operations: readonly Operation[], nodes: number, lists: Lists): CheckResult[] {
  const waits = operations.filter(({ f, outcome }) => f === 'wait' && outcome === 'ok');
  if (waits.length === 0) return [];
  const present = new Set([...lists.values()].flat());
  // If a push was not acknowledged, the following WAIT refers to an earlier write.
  const pushed = new Set(
    operations.filter(({ f, outcome }) => f === 'push' && outcome === 'ok').map(({ input }) => input),
  );
  const others = Math.floor(nodes / 2);
  const confirmed = waits.filter(({ input, output }) => pushed.has(input) && Number(output) >= others);
  const lost = confirmed.filter(({ input }) => !present.has(String(input)));
  const summary = `${confirmed.length} of ${waits.length} values confirmed on a majority, ${lost.length} of them lost`;
  if (lost.length > 0) return [fail('wait', summary, lost.slice(0, SHOWN_MAX).map(describeWait).join('\n'))];
  return [confirmed.length > 0 ? pass('wait', summary) : invalid('wait', summary)];
}

function describeWait({ input, key, output, node }: Operation): string {
  return `${input} in ${key}, through node ${node}: WAIT reported ${output} followers`;
}

function countLosses(
  pushes: readonly Operation[],
  lists: Lists,
): { readonly acknowledged: number; readonly lost: number; readonly unknown: number } {
  const present = new Set([...lists.values()].flat());
  const acknowledged = pushes.filter(({ outcome }) => outcome === 'ok');
  const absent = (push: Operation): boolean => !present.has(String(push.input));
  const unknown = pushes.filter((push) => push.outcome === 'unknown' && absent(push));
  return {
    acknowledged: acknowledged.length,
    lost: acknowledged.filter(absent).length,
    unknown: unknown.length,
  };
}
