/** Adds secondary indexes to the state machine that slots run, and answers the reads of search commands. */

import { integer, type Reply } from '../resp/reply.js';
import { INDEX_RECORD, type IndexTask } from '../slot/model/secondary-index.js';
import type { StateMachine } from '../slot/model/state-machine.js';
import { PageFault, type Txn, type View } from '../slot/model/txn.js';
import { toLatin1 } from '../util/bytes.js';
import { decodeIndexRecord } from './index/catalog.js';
import { openIndexedDocument } from './index/document.js';
import { indexer } from './indexer.js';
import { decodeMessage, encodeMessage, toReply } from './messages.js';
import { answerRead } from './slot-reads.js';
import { passesFilter } from './writer/document-rules.js';

const CATALOG_READ = encodeMessage({ kind: 'catalog' });

export function withSearch<Machine extends StateMachine<Reply>>(
  machine: Machine,
): Machine & Pick<StateMachine<Reply>, 'indexer'> {
  const readInternal: StateMachine<Reply>['readInternal'] = (view, command) =>
    command.kind === 'search' ? read(view, command.message) : machine.readInternal(view, command);
  const applyInternal: StateMachine<Reply>['applyInternal'] = (txn, command) =>
    command.kind === 'evict' && command.indexId !== undefined
      ? deleteDocuments(txn, command.indexId, command.keys)
      : machine.applyInternal(txn, command);
  return { ...machine, readInternal, applyInternal, indexer };
}

function deleteDocuments(txn: Txn, indexId: number, keys: readonly Buffer[]): Reply {
  const index = decodeIndexRecord(txn.internal(INDEX_RECORD)).catalog.indexes.find(
    ({ id }) => id === indexId,
  );
  const deleted = keys.filter((key) => {
    const document = index && openIndexedDocument(index, txn, toLatin1(key));
    return document !== undefined && passesFilter(index!, toLatin1(key), document) && txn.delete(key);
  });
  for (const key of deleted) txn.publish({ key, eventClass: 'g', event: 'del' });
  return integer(deleted.length);
}

function read(view: View, bytes: Buffer): Reply {
  if (view.taskResult !== undefined) return view.taskResult as Reply;
  if (bytes.equals(CATALOG_READ)) return toReply(decodeIndexRecord(view.internal(INDEX_RECORD)).catalog);
  const task: IndexTask = (reader) => answerRead(reader, decodeMessage(bytes));
  throw new PageFault([{ kind: 'task', task }]);
}
