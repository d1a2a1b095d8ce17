/** Adds secondary indexes to the state machine that slots run, and answers the reads of search commands. */

import { CommandError } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';
import { OutOfMemory } from '../runtime/memory/account.js';
import { INDEX_RECORD, type IndexReader, type IndexTask } from '../slot/model/secondary-index.js';
import type { StateMachine } from '../slot/model/state-machine.js';
import { PageFault, type View } from '../slot/model/txn.js';
import { decodeIndexRecord, type IndexRecord, isBackfilling, signatureOf } from './index/catalog.js';
import type { IndexDefinition } from './index/definition.js';
import { indexer } from './index/indexer.js';
import { indexPrefix } from './index/terms.js';
import { decodeMessage, type IndexRead, type SlotAnswer, type SlotInfo, toReply } from './messages.js';
import { SlotSearch } from './query/slot-search.js';
import { StoredPostings, TIMEOUT_MS_MAX } from './query/sources.js';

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
  const keys = view.size();
  const task: IndexTask = async (reader) => toReply(await answer(reader, message, keys));
  throw new PageFault([{ kind: 'task', task }]);
}

async function answer(
  reader: IndexReader,
  message: Exclude<IndexRead, { kind: 'catalog' }>,
  keys: number,
): Promise<SlotAnswer<unknown>> {
  reader.rowPrefix = indexPrefix(message.indexId);
  const readRecord = (): Promise<IndexRecord> =>
    reader.withView((view) => decodeIndexRecord(view.internal(INDEX_RECORD)));
  const record = await readRecord();
  const index = record.catalog.indexes.find(({ id }) => id === message.indexId);
  if (index === undefined || signatureOf(record.catalog) !== message.signature)
    return { staleVersion: record.catalog.version };
  const outcome = await runRead(reader, record, index, message, keys);
  // If the index was altered or dropped in the meantime, the read may have seen postings of either definition.
  const { catalog } = await readRecord();
  const isUnchanged = catalog.indexes.some(
    ({ id, fields }) => id === index.id && fields.length === index.fields.length,
  );
  return isUnchanged ? outcome : { staleVersion: catalog.version };
}

async function runRead(
  reader: IndexReader,
  record: IndexRecord,
  index: IndexDefinition,
  message: Exclude<IndexRead, { kind: 'catalog' }>,
  keys: number,
): Promise<SlotAnswer<unknown>> {
  const isIncomplete = isBackfilling(record, index.id);
  try {
    if (message.kind === 'query')
      return { result: await new SlotSearch(reader, index, message.query, isIncomplete).run() };
    const stored = new StoredPostings(reader, index, reader.env.monotonicMs() + TIMEOUT_MS_MAX);
    const { documents, failures, words } = await stored.statistics(isIncomplete);
    const backfilledKeys = isIncomplete ? record.backfill!.done : undefined;
    return { result: { documents, failures, words, keys, backfilledKeys } satisfies SlotInfo };
  } catch (error) {
    if (error instanceof CommandError || error instanceof OutOfMemory) return { error: error.message };
    throw error;
  }
}
