/**
 * Checks that a run contained reads for which a paused leader could have returned stale data. Without such
 * reads, the run does not test deposed leaders.
 *
 * A read counts if it was sent to the node while the node was paused, got its reply after the node resumed,
 * and a write to its key was acknowledged through any node between the pause and the read. The paused node's
 * value of that key is then stale. The linearizability checker decides whether the node actually returned it.
 */
import type { History, HistoryEvent, Operation } from '../history.js';
import { type CheckResult, invalid, pass } from '../report.js';
import { FAULT_INJECTED } from './validity.js';

/** Event that marks a paused node resuming with its memory intact. */
export const NODE_RESUMED = 'woke';

interface Pause {
  readonly node: number;
  readonly from: number;
  readonly until: number;
}

/** Returns no result if no fault paused a node. */
export function checkWakeReads(history: History): CheckResult[] {
  const pauses = findPauses(history.faults);
  if (pauses.length === 0) return [];
  const writes = writesByKey(history.operations);
  let waited = 0;
  let atRisk = 0;
  for (const pause of pauses) {
    for (const read of history.operations) {
      if (!waitedThrough(read, pause)) continue;
      waited++;
      const isOverwritten = (write: Operation): boolean => write.start > pause.from && write.end < read.start;
      if (writes.get(read.key)?.some(isOverwritten)) atRisk++;
    }
  }
  const summary = `${waited} reads waited for a paused node, ${atRisk} of them for keys that were written during the pause`;
  return [atRisk > 0 ? pass('wake-reads', summary) : invalid('wake-reads', summary)];
}

function findPauses(faults: readonly HistoryEvent[]): Pause[] {
  const pauses: Pause[] = [];
  faults.forEach((fault, at) => {
    if (fault.f !== FAULT_INJECTED) return;
    const resumed = faults.slice(at + 1).find(({ f }) => f === NODE_RESUMED || f === FAULT_INJECTED);
    if (resumed?.f === NODE_RESUMED) pauses.push({ node: fault.node, from: fault.seq, until: resumed.seq });
  });
  return pauses;
}

function waitedThrough({ f, node, outcome, start, end }: Operation, pause: Pause): boolean {
  const wasSent = f === 'read' && node === pause.node && start > pause.from && start < pause.until;
  return wasSent && outcome === 'ok' && end > pause.until;
}

function writesByKey(operations: readonly Operation[]): Map<string, Operation[]> {
  const writes = new Map<string, Operation[]>();
  for (const operation of operations) {
    if (operation.f !== 'write' || operation.outcome !== 'ok') continue;
    const list = writes.get(operation.key);
    if (list) list.push(operation);
    else writes.set(operation.key, [operation]);
  }
  return writes;
}
