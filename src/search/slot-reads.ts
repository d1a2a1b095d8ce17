/** Answers the requests that a coordinator sends to a slot. */

import { CommandError } from '../commands/core/command-spec.js';
import { latin1, type Reply } from '../resp/reply.js';
import { OutOfMemory } from '../runtime/memory/account.js';
import type { TaskReader } from '../slot/model/secondary-index.js';
import { fromLatin1 } from '../util/bytes.js';
import { sumOf } from '../util/lists.js';
import { Budget } from './aggregate/budget.js';
import { AggregatePlan } from './aggregate/plan.js';
import { parseRequest } from './aggregate/request.js';
import { SlotAggregation } from './aggregate/slot-aggregation.js';
import { ArgumentReader } from './arguments.js';
import { HitSearch, projectionOf } from './engine/hits.js';
import { type Execution, withSnapshot } from './engine/snapshot.js';
import { listTerms } from './engine/terms.js';
import { signatureOf } from './index/catalog.js';
import type { IndexDefinition } from './index/definition.js';
import { readPostings } from './legacy/reads.js';
import { DEFAULT_TIMEOUT_MS, type SlotInfo, type SlotRead, type TermsResult, toReply } from './messages.js';
import { parseQuery } from './query/parser.js';
import { RunningReads, type Search } from './running-reads.js';
import { readIndexRecord, readManifest, usesPostings } from './state/records.js';
import { SlotIndexes } from './writer/slot-indexes.js';

export async function answerRead(reader: TaskReader, message: SlotRead): Promise<Reply> {
  const record = readIndexRecord(reader.host.records);
  const index = record.catalog.indexes.find(({ id }) => id === message.indexId);
  const hasStarted = RunningReads.of(reader.host).has(message.call);
  if (index === undefined || (!hasStarted && signatureOf(record.catalog) !== message.signature))
    return toReply({ staleVersion: record.catalog.version });
  try {
    if (usesPostings(readManifest(reader.host.records, index.id)))
      return toReply(await readPostings(reader, record, index, message));
    const { host, nowMs } = reader;
    const writer = SlotIndexes.of(host).requireWriter(index.id);
    const timeoutMs =
      message.kind === 'query' ? message.query.timeoutMs : (message.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    const search: Search = (memory, pause) =>
      readSegments(
        { writer, memory, pause, nowMs, tableStatistics: message.statistics },
        index,
        message,
        timeoutMs,
      );
    return latin1(
      await RunningReads.of(host).answer(message.call, timeoutMs, search, message.kind !== 'info'),
    );
  } catch (error) {
    if (error instanceof CommandError || error instanceof OutOfMemory)
      return toReply({ error: error.message });
    if (error instanceof RangeError) return toReply({ error: `ERR the search failed: ${error.message}` });
    throw error;
  }
}

function readSegments(
  execution: Execution,
  { synonyms }: IndexDefinition,
  message: SlotRead,
  timeoutMs: number,
): Promise<object> {
  const { host } = execution.writer.set;
  // The writer keeps its definition when only the synonyms change.
  const index = { ...execution.writer.set.index, synonyms };
  switch (message.kind) {
    case 'info': {
      const backfilledKeys = readManifest(host.records, index.id)?.scan?.done;
      return withSnapshot(
        execution,
        undefined,
        async (snapshot): Promise<SlotInfo> => ({
          ...(await snapshot.statistics()),
          keys: host.keyCount,
          backfilledKeys,
          bytes: sumOf(snapshot.segments, ({ bytes }) => bytes),
        }),
      );
    }
    case 'terms':
      return withSnapshot(execution, undefined, async (snapshot): Promise<TermsResult> => {
        const { documents, words } = await snapshot.statistics();
        const terms = await listTerms(snapshot, message.field, [message.pattern].flat(), message.isCounted);
        return { total: documents, words, hits: [...terms] };
      });
    case 'query': {
      const query = parseQuery(index, message.query);
      return withSnapshot(execution, projectionOf(index, message.query, query), (snapshot) =>
        new HitSearch(snapshot, message.query, query).run(),
      );
    }
    case 'aggregate': {
      const plan = new AggregatePlan(
        parseRequest(new ArgumentReader(message.args.map(fromLatin1), 0)),
        index,
      );
      const budget = new Budget(host.env, timeoutMs, execution.memory);
      return withSnapshot(execution, projectionOf(index, plan.search, plan.query), (snapshot) =>
        new SlotAggregation(snapshot, plan, budget).run(),
      );
    }
  }
}
