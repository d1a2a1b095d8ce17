/**
 * Checker for the `register` workload: splits the history by key and runs the linearizability search on each
 * key.
 */
import type { Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { explain, type LabeledAction } from './explain.js';
import { checkKeys, UNDECIDED_SHARE_MAX } from './keys.js';
import { type RegisterAction, registerModel } from './models.js';

const NEVER_READ = '(never read)';

/**
 * Checks a history of `read`, `write` and `delete` operations. Operations that definitely failed are ignored.
 */
export function checkRegisters(operations: readonly Operation[]): CheckResult[] {
  const histories = new Map<string, LabeledAction<RegisterAction>[]>();
  for (const operation of operations) {
    if (operation.outcome === 'fail') continue;
    const list = histories.get(operation.key) ?? [];
    if (list.length === 0) histories.set(operation.key, list);
    list.push(toLabeledAction(operation));
  }
  for (const [key, history] of histories) histories.set(key, unifyUnreadWrites(history));
  const verdict = checkKeys(registerModel, histories);
  if (verdict.kind === 'illegal') {
    const detail = explain(registerModel, histories.get(verdict.key)!, verdict.verdict.prefix);
    return [fail('linearizable', `key ${verdict.key} is not linearizable`, `key ${verdict.key}\n${detail}`)];
  }
  const summary = `${verdict.keys} keys, ${verdict.undecided.length} undecided`;
  if (verdict.keys === 0) return [invalid('linearizable', 'no operations')];
  if (verdict.undecided.length > verdict.keys * UNDECIDED_SHARE_MAX) {
    return [invalid('linearizable', `${summary}: too many, e.g. ${verdict.undecided[0]}`)];
  }
  return [pass('linearizable', summary)];
}

/**
 * Assigns the same value to all writes whose outcome is unknown and whose value was never read. Reads and deletes cannot
 * tell them apart, so the search only needs to try how many of them took effect, not every subset.
 */
function unifyUnreadWrites(
  history: readonly LabeledAction<RegisterAction>[],
): LabeledAction<RegisterAction>[] {
  const found = new Set(history.map(({ action }) => (action.kind === 'read' ? action.found : undefined)));
  return history.map((operation) => {
    const { action, end } = operation;
    if (action.kind !== 'write' || end !== Infinity || found.has(action.value)) return operation;
    return { ...operation, action: { kind: 'write', value: NEVER_READ } };
  });
}

function toLabeledAction(operation: Operation): LabeledAction<RegisterAction> {
  const { start, end, process, node } = operation;
  return { start, end, action: actionOf(operation), label: `process ${process} through node ${node}` };
}

function actionOf({ f, input, output, outcome }: Operation): RegisterAction {
  const isKnown = outcome === 'ok';
  switch (f) {
    case 'write':
      return { kind: 'write', value: String(input) };
    case 'delete':
      return { kind: 'delete', removed: isKnown ? output === 1 : undefined };
    case 'read':
      return { kind: 'read', found: isKnown ? foundOf(output) : undefined };
    default:
      throw new Error(`not a register operation: ${f}`);
  }
}

function foundOf(output: string | number | null): string | null {
  return output === null ? null : String(output);
}
