/**
 * Checks that failovers are transparent: an operation on a quorum table gets a definite reply as long as the
 * client's node is healthy and a majority of the replicas is connected. `UNCERTAIN`, a closed connection and a
 * missing reply are violations.
 *
 * The history shows when a fault was injected and healed, but not when the affected replicas caught up. The
 * checker therefore extends each fault by `RECOVERY_MS`, and only judges an operation if it overlaps no
 * fault, or exactly one fault whose only target is another node.
 */
import type { History, HistoryEvent, TimedOperation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { FAULT_INJECTED } from './validity.js';

/** Event that marks the end of a fault. Every node serves requests again. */
export const FAULT_HEALED = 'healed';
/**
 * How long a node counts as faulty after its fault was healed. A restarted replica has lost its retained
 * replies, and does not count toward a majority until it has caught up.
 */
export const RECOVERY_MS = 3000;
/** The default of the `request-timeout-ms` setting. */
export const REQUEST_TIMEOUT_MS = 5000;
/** Time that a reply may take beyond the request timeout. It includes the timeout of a blocking command. */
const REPLY_MARGIN_MS = 2000;
const REPLICAS = 3;
const SHOWN_MAX = 10;
const CONNECTION_CLOSED = /^(?:EOF|closed|ECONNRESET|EPIPE)$/;

interface FaultWindow {
  readonly description: string;
  /** The only target, or 0 if the fault has several targets. */
  readonly node: number;
  readonly fromMs: number;
  untilMs: number;
}

export function checkUncertain(history: History, requestTimeoutMs = REQUEST_TIMEOUT_MS): CheckResult {
  const windows = findFaultWindows(history.faults);
  const nodeCount = history.operations.reduce((highest, { node }) => Math.max(highest, node), 0);
  const leavesMajority = ({ node }: FaultWindow): boolean => node !== 0 && nodeCount >= REPLICAS;
  const counts = { judged: 0, duringFaults: 0, inFlight: 0, excused: 0 };
  const violations: string[] = [];
  for (const operation of history.operations) {
    const { node, startMs, endMs, outcome } = operation;
    const faults = windows.filter(({ fromMs, untilMs }) => fromMs <= endMs && startMs <= untilMs);
    const [fault] = faults;
    const isCovered = !fault || (faults.length === 1 && fault.node !== node && leavesMajority(fault));
    if (!isCovered || (outcome === 'unknown' && !isViolation(operation, fault, requestTimeoutMs))) {
      if (outcome === 'unknown') counts.excused++;
      continue;
    }
    counts.judged++;
    if (fault) counts.duringFaults++;
    if (fault && startMs < fault.fromMs) counts.inFlight++;
    if (outcome === 'unknown') violations.push(describe(operation, fault));
  }
  const summary =
    `judged ${counts.judged} of ${history.operations.length} operations, ${counts.duringFaults} during a fault ` +
    `and ${counts.inFlight} in flight at its start; ${counts.excused} unknown outcomes were not judged`;
  if (violations.length > 0) {
    const shown = violations.slice(0, SHOWN_MAX).join('\n');
    return fail('uncertain', `${violations.length} avoidable unknown outcomes; ${summary}`, shown);
  }
  const isVacuous = counts.duringFaults === 0 && windows.some(leavesMajority);
  return isVacuous ? invalid('uncertain', summary) : pass('uncertain', summary);
}

function findFaultWindows(events: readonly HistoryEvent[]): FaultWindow[] {
  const windows: FaultWindow[] = [];
  for (const { f, value, node, t } of events) {
    if (f === FAULT_INJECTED) windows.push({ description: `${value}`, node, fromMs: t, untilMs: Infinity });
    const latest = windows.at(-1);
    if (f === FAULT_HEALED && latest) latest.untilMs = t + RECOVERY_MS;
  }
  return windows;
}

/** Decides whether the server is to blame for an unknown outcome on a healthy node. */
function isViolation(
  { error, startMs, endMs }: TimedOperation,
  fault: FaultWindow | undefined,
  requestTimeoutMs: number,
): boolean {
  const waitedMs = endMs - startMs;
  // A client that gives up early cannot tell which reply the server would have sent.
  if (error === 'timeout') return waitedMs >= requestTimeoutMs + REPLY_MARGIN_MS;
  if (!error.startsWith('UNCERTAIN')) return CONNECTION_CLOSED.test(error);
  // This fault resets the connections between all nodes, which can prevent a quorum for the whole timeout.
  const mayPreventQuorum = fault?.description.startsWith('reset-leader') === true;
  return !mayPreventQuorum || waitedMs < requestTimeoutMs;
}

function describe(operation: TimedOperation, fault: FaultWindow | undefined): string {
  const { start, f, key, node, error, startMs, endMs } = operation;
  const cause = fault
    ? `sent at ${Math.round(startMs - fault.fromMs)} ms relative to ${fault.description}`
    : 'no fault was active';
  return `[${start}] ${f} ${key} through node ${node}: ${error} after ${Math.round(endMs - startMs)} ms; ${cause}`;
}
