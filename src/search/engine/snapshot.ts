/**
 * One slot at the instant at which a query takes effect. Segments are immutable. Documents are not, so a write first saves
 * the parts that the query may need of the version that it replaces.
 */

import { OutOfMemory, type Reservation } from '../../runtime/memory/account.js';
import type { IndexedState } from '../../slot/model/secondary-index.js';
import { hasCompleteDocuments, type IndexDefinition } from '../index/definition.js';
import { type Document, openIndexedDocument, readFromView } from '../index/document.js';
import type { TableStatistics } from '../messages.js';
import { readManifest } from '../state/records.js';
import { DocSet } from '../storage/doc-set.js';
import type { Segment, Statistics } from '../storage/segment.js';
import { type Pause, Task } from '../storage/task.js';
import type { IndexWriter, SnapshotHolder } from '../writer/index-writer.js';

const DOCUMENTS_PER_BATCH = 16;
const SAVED_DOCUMENT_BYTES = 200;
/** A larger document is saved only once the query is known to need it. */
const SPECULATIVE_BYTES_MAX = 64 * 1024;

/** The parts of its documents that a query may read. */
export interface Projection {
  readonly identifiers: readonly string[];
  readonly hasContent: boolean;
  readonly hasVectors: boolean;
  /** As in dialect 3, a JSONPath yields all of its matches. */
  readonly asArray: boolean;
}

/** What a query has been granted. */
export interface Execution {
  readonly writer: IndexWriter;
  readonly memory: Reservation;
  /** Throws once the query has timed out. */
  readonly pause: Pause;
  /** Slot time. */
  readonly nowMs: number;
  readonly tableStatistics: TableStatistics | undefined;
}

/** A document has changed without having been saved. */
class VersionLost extends Error {}

/** Runs `read` on a new snapshot, and again if it has needed a version that was not saved. */
export async function withSnapshot<Result>(
  execution: Execution,
  projection: Projection | undefined,
  read: (snapshot: Snapshot) => Promise<Result>,
): Promise<Result> {
  const { writer, memory } = execution;
  await writer.ready;
  for (let isRetry = false; ; isRetry = true) {
    const snapshot = new Snapshot(execution, projection, isRetry);
    try {
      await writer.acquire(snapshot);
      return await read(snapshot);
    } catch (error) {
      // The runs of a closed writer may have been deleted.
      writer.set.checkOpen();
      if (!(error instanceof VersionLost)) throw error;
      if (isRetry) throw new OutOfMemory(memory.account.reject());
      memory.release();
    } finally {
      writer.release(snapshot);
    }
  }
}

export class Snapshot implements SnapshotHolder {
  segments: readonly Segment[] = [];
  readonly index: IndexDefinition;
  readonly task: Task;
  readonly memory: Reservation;
  /** True while so many keys have expired that the index still has some of them. */
  readonly mayHaveExpired: boolean;
  /** False if documents may lack the columns of fields that were added later. */
  readonly hasAllColumns: boolean;
  private readonly saved = new Map<string, Document | 'expired' | 'lost'>();

  constructor(
    private readonly execution: Execution,
    private readonly projection: Projection | undefined,
    private readonly savesLargeDocuments: boolean,
  ) {
    const { index, host, cache } = execution.writer.set;
    this.index = index;
    this.memory = execution.memory;
    this.task = new Task(host, execution.pause, cache);
    this.mayHaveExpired = host.hasExpiredData(execution.nowMs);
    this.hasAllColumns =
      hasCompleteDocuments(index) && readManifest(host.records, index.id)?.scan === undefined;
  }

  get tableStatistics(): TableStatistics | undefined {
    return this.execution.tableStatistics;
  }

  async statistics(): Promise<Statistics> {
    const sum = { documents: 0, failures: 0, words: 0 };
    for (const segment of this.segments) {
      const summary = await segment.summarize(this.task);
      for (const name of ['documents', 'failures', 'words'] as const) sum[name] += summary[name];
    }
    return sum;
  }

  newSet({ size }: Segment): DocSet {
    this.memory.grow(size >>> 3);
    return new DocSet(size);
  }

  beforeWrite(slot: IndexedState, key: string): void {
    const { projection, memory, saved } = this;
    if (projection === undefined || saved.has(key)) return;
    const document = openIndexedDocument(this.index, slot.viewBeforeWrite(key, this.execution.nowMs)!, key);
    const { identifiers, hasContent, hasVectors } = projection;
    const bytes = identifiers.length > 0 || hasContent || hasVectors ? slot.sizeOf(key) : 0;
    const fits =
      (bytes <= SPECULATIVE_BYTES_MAX || this.savesLargeDocuments) && memory.account.hasRoom(bytes);
    saved.set(key, document === undefined ? 'expired' : fits ? detach(document, projection) : 'lost');
    memory.resize(memory.bytes + SAVED_DOCUMENT_BYTES + key.length + (fits ? bytes : 0));
  }

  /** Returns undefined for the documents that have expired. `read` may be called several times. */
  async readDocuments<Result>(
    keys: readonly string[],
    read: (document: Document) => Result,
    onRead?: (result: Result) => void,
  ): Promise<readonly (Result | undefined)[]> {
    const { index, saved, execution } = this;
    const results: (Result | undefined)[] = [];
    for (let at = 0; at < keys.length; at += DOCUMENTS_PER_BATCH) {
      const batch = keys.slice(at, at + DOCUMENTS_PER_BATCH);
      await execution.writer.set.host.withViewAt(
        execution.nowMs,
        (view) => {
          execution.writer.set.checkOpen();
          const current = readFromView(
            index,
            view,
            batch.filter((key) => !saved.has(key)),
            read,
          );
          for (const key of batch) {
            const version = saved.get(key);
            if (version === 'lost') throw new VersionLost();
            const result = typeof version === 'object' ? read(version) : current.get(key);
            if (result !== undefined) onRead?.(result);
            results.push(result);
          }
        },
        batch,
      );
      await execution.pause();
    }
    return results;
  }
}

function detach(document: Document, { identifiers, hasContent, hasVectors, asArray }: Projection): Document {
  const read = (all: boolean): Map<string, string | undefined> =>
    new Map(identifiers.map((identifier) => [identifier, document.get(identifier, all)]));
  const [firstMatches, allMatches] = [read(false), asArray ? read(true) : undefined];
  const [content, values] = [
    hasContent ? document.content(asArray) : [],
    hasVectors ? document.values() : [],
  ];
  return {
    get: (identifier, all) => (all ? allMatches! : firstMatches).get(identifier),
    content: () => content,
    values: () => values,
    valuesOf: (field) => values[field]!,
  };
}
