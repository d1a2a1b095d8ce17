/** The index writers of a slot that this node leads. They are discarded with the slot's state, or when leadership ends. */

import { type Timer, yieldToEventLoop } from '../../runtime/env.js';
import type { Position } from '../../slot/model/position.js';
import type { DerivedIndex, IndexHost, PostingReader } from '../../slot/model/secondary-index.js';
import { ConcurrencyLimiter } from '../concurrency-limiter.js';
import type { IndexRecord } from '../index/catalog.js';
import { committedSegments, readIndexRecord, readManifest, storedRuns, straddles } from '../state/records.js';
import { IndexWriter, type WriterOwner } from './index-writer.js';
import { INDEX_SETTINGS } from './settings.js';
import { StepLog } from './step-log.js';

const NAME = 'writers';
/** Their steps overtake the clients' writes, so hundreds of indexes must not commit at once. */
const COMMITS_MAX = 4;
const REOPEN_DELAY_MS = 1000;

export class SlotIndexes implements DerivedIndex, WriterOwner {
  readonly log: StepLog;
  readonly commits: ConcurrencyLimiter;
  private readonly writers = new Map<number, IndexWriter>();
  /** The indexes of feature level 7 whose rebuild has been proposed. */
  private readonly rebuilt = new Set<number>();
  /** The record with which the writers agree. */
  private record: IndexRecord | undefined;
  private collection: Timer | undefined;
  private isClosed = false;

  static find({ derived }: Pick<PostingReader, 'derived'>): SlotIndexes | undefined {
    return derived.get(NAME) as SlotIndexes | undefined;
  }

  static of(host: IndexHost): SlotIndexes {
    if (!host.derived.has(NAME)) host.derived.set(NAME, new SlotIndexes(host));
    return SlotIndexes.find(host)!;
  }

  private constructor(readonly host: IndexHost) {
    this.log = new StepLog(host);
    this.commits = new ConcurrencyLimiter(host.env, COMMITS_MAX);
  }

  /** Opens a writer for each index, and closes those whose index was altered or dropped. */
  update(): void {
    const { host, writers } = this;
    const record = readIndexRecord(host.records);
    if (record === this.record || this.isClosed) return;
    this.record = record;
    for (const [id, writer] of writers)
      if (readManifest(host.records, id)?.epoch !== writer.id.epoch && writers.delete(id)) writer.close();
    for (const index of record.catalog.indexes) {
      const manifest = readManifest(host.records, index.id);
      if (manifest === undefined) this.rebuild(index.id);
      else if (!writers.has(index.id)) writers.set(index.id, new IndexWriter(this, index, manifest));
    }
    this.collectGarbage();
  }

  /** Returns undefined for a while after the writer has failed. */
  openWriter(indexId: number): IndexWriter | undefined {
    this.update();
    return this.writers.get(indexId);
  }

  /** The index must have a manifest. */
  requireWriter(indexId: number): IndexWriter {
    if (!this.writers.has(indexId)) this.record = undefined;
    return this.openWriter(indexId)!;
  }

  /** Prepares a split. Returns true once no segment has keys on both sides. */
  divideAt(boundary: Position): boolean {
    this.update();
    const areDivided = Array.from(this.writers.values(), (writer) => writer.divideAt(boundary));
    return (
      !areDivided.includes(false) &&
      !committedSegments(this.host.records).some((segment) => straddles(segment, boundary))
    );
  }

  collectGarbage(): void {
    if (this.collection !== undefined || this.isClosed) return;

    const collect = async (): Promise<void> => {
      for (let runs = this.garbage; runs.length > 0; runs = this.garbage)
        await this.log.append({ kind: 'dropRuns', runs });
      this.collection = undefined;
    };
    // Finding the garbage visits every index, so one pass serves many commits.
    const { env, settings = INDEX_SETTINGS, onFailed } = this.host;
    this.collection = env.after(settings.commitDelayMs / 4, () => void collect().catch(onFailed));
  }

  onWriterFailed(writer: IndexWriter, error: unknown): void {
    this.writers.delete(writer.id.indexId);
    writer.close();
    this.host.onFailed(error);
    this.host.env.after(REOPEN_DELAY_MS, () => {
      this.record = undefined;
      this.update();
    });
  }

  close(): void {
    this.isClosed = true;
    this.collection?.cancel();
    this.log.close();
    for (const writer of this.writers.values()) writer.close();
  }

  private rebuild(indexId: number): void {
    if (this.rebuilt.has(indexId)) return;
    this.rebuilt.add(indexId);
    yieldToEventLoop(this.host.env)
      .then(() => this.log.append({ kind: 'rebuild', indexId }))
      .catch(this.host.onFailed);
  }

  private get garbage(): readonly string[] {
    const { records } = this.host;
    const used = new Set(
      [...this.writers.values()]
        .flatMap((writer) => writer.retainUsedRuns())
        .concat(committedSegments(records).flatMap(({ runs }) => runs)),
    );
    return storedRuns(records).filter((name) => !used.has(name));
  }
}
