/** Adds secondary indexes to the state machine that slots run, and answers the reads of search commands. */

import type { Reply } from '../resp/reply.js';
import { INDEX_RECORD, type IndexTask } from '../slot/model/secondary-index.js';
import type { StateMachine } from '../slot/model/state-machine.js';
import { PageFault, type View } from '../slot/model/txn.js';
import { decodeIndexRecord } from './index/catalog.js';
import { indexer } from './indexer.js';
import { decodeMessage, encodeMessage, toReply } from './messages.js';
import { answerRead } from './slot-reads.js';

const CATALOG_READ = encodeMessage({ kind: 'catalog' });

export function withSearch<Machine extends StateMachine<Reply>>(
  machine: Machine,
): Machine & Pick<StateMachine<Reply>, 'indexer'> {
  const readInternal: StateMachine<Reply>['readInternal'] = (view, command) =>
    command.kind === 'search' ? read(view, command.message) : machine.readInternal(view, command);
  return { ...machine, readInternal, indexer };
}

function read(view: View, bytes: Buffer): Reply {
  if (view.taskResult !== undefined) return view.taskResult as Reply;
  if (bytes.equals(CATALOG_READ)) return toReply(decodeIndexRecord(view.internal(INDEX_RECORD)).catalog);
  const task: IndexTask = (reader) => answerRead(reader, decodeMessage(bytes));
  throw new PageFault([{ kind: 'task', task }]);
}
