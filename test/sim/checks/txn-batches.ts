/**
 * Tells the checkers which commands a transaction's log entries stand for. A batch of transactions logs only its final
 * changes, in one part per slot, so the log itself does not say.
 */
import { TxnQueue } from '../../../src/node/txn/txn-queue.js';
import type { InternalCommand } from '../../../src/slot/model/internal-commands.js';

/** The arguments of a command, as latin1. */
export type Words = readonly string[];

/** The batches of the simulation that is running. A process runs one at a time. */
let current = new Map<string, readonly Words[]>();
let currentUnchanged = new Set<string>();

const execute = TxnQueue.prototype['execute'];
TxnQueue.prototype['execute'] = function (batch, execution, slots, results) {
  const record = (): void => {
    const commandsOf = (isWriter: boolean): readonly Words[] =>
      results
        .filter(({ hasWritten }) => hasWritten === isWriter)
        .flatMap(({ txn, replies }) => txn.units.flat().slice(0, replies.length))
        .map(({ argv }) => argv.map((word) => word.toString('latin1')));
    for (const words of commandsOf(false)) currentUnchanged.add(words.join(' '));
    if ('id' in slots && results.some(({ hasWritten }) => hasWritten))
      current.set(String(slots.id), commandsOf(true));
  };
  return execute.call(this, batch, execution, slots, results).then(record);
};

export function resetTxnBatches(): void {
  current = new Map();
  currentUnchanged = new Set();
}

/** Returns the commands of the writing requests in the batch that the step is a part of, and the number of its parts. */
export function batchOfStep(
  step: InternalCommand,
): { txnId: string; commands: readonly Words[]; partCount: number } | undefined {
  if (step.kind !== 'part' && step.kind !== 'commit') return undefined;
  const partCount = step.kind === 'part' ? step.groupIds.length : 1;
  return { txnId: step.txnId, commands: current.get(step.txnId) ?? [], partCount };
}

/** Returns true if the command has run in a request that changed nothing, which is not logged and may run again. */
export function hasRunWithoutEffect(words: Words): boolean {
  return currentUnchanged.has(words.join(' '));
}
