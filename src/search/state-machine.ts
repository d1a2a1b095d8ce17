/** Adds secondary indexes to the state machine that slots run, and answers the reads of search commands. */

import type { Reply } from '../resp/reply.js';
import { INDEX_RECORD, type IndexTask } from '../slot/model/secondary-index.js';
import type { StateMachine } from '../slot/model/state-machine.js';
import { PageFault, type View } from '../slot/model/txn.js';
import { decodeIndexRecord } from './index/catalog.js';
import { indexer } from './indexer.js';
import { decodeMessage, type IndexRead, toReply } from './messages.js';
import { answerRead } from './slot-reads.js';

export function withSearch<Machine extends StateMachine<Reply>>(
  machine: Machine,
): Machine & Pick<StateMachine<Reply>, 'indexer'> {
  const readInternal: StateMachine<Reply>['readInternal'] = (view, command) =>
    command.kind === 'search' ? read(view, command.message) : machine.readInternal(view, command);
  return { ...machine, readInternal, indexer };
}

function read(view: View, bytes: Buffer): Reply {
  if (view.taskResult !== undefined) return view.taskResult as Reply;
  const message = decodeMessage<IndexRead>(bytes);
  if (message.kind === 'catalog') return toReply(decodeIndexRecord(view.internal(INDEX_RECORD)).catalog);
  const task: IndexTask = (reader) => answerRead(reader, message);
  throw new PageFault([{ kind: 'task', task }]);
}
