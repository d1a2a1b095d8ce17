/**
 * Maintains the inverted file of one HNSW field on a slot's leader. Queries start the first build and later rebuilds,
 * which run in the background. The file is derived from the postings and is never logged or stored.
 */

import type { Job } from '../../runtime/jobs/job.js';
import { Reservation } from '../../runtime/memory/account.js';
import { seededRandom } from '../../runtime/random.js';
import {
  type DerivedIndex,
  keyNameOf,
  type PostingChange,
  type PostingReader,
  StateReplaced,
} from '../../slot/model/secondary-index.js';
import type { IndexDefinition, VectorField } from '../index/definition.js';
import { decodeVectors, storedType, type Vector } from '../index/vectors.js';
import { squaredNorm } from '../vectors/centroids.js';
import { type CandidateSearch, InvertedFile } from './inverted-file.js';
import { prefixRange, type RowRange, termOf } from './terms.js';

/** A slot with fewer vectors is searched exactly. */
export const VECTORS_MIN = 5000;
/** The file is rebuilt once the number of written keys reaches this share of the keys that it was built for. */
const REBUILD_SHARE = 0.5;
/** Until the first build ends, queries are exact and therefore slow. */
const BUILD_JOB = { kind: 'vector-index', urgentAfterMs: 10_000 } as const;
const RETRY_DELAY_MS = 60_000;
const SAMPLE_VECTORS_MAX = 20_000;
const SAMPLE_BYTES_MAX = 48 * 1024 * 1024;
const CALIBRATION_QUERIES = 64;
/** A batch is indexed without a pause, so its size is limited in elements and in postings. */
const BATCH_ELEMENTS = 32_768;
const BATCH_POSTINGS_MAX = 256;

export class ApproximateIndex implements DerivedIndex {
  /** The build that is in progress. It never rejects. */
  building: Promise<void> | undefined;
  private readonly field: VectorField;
  private readonly range: RowRange;
  private current: InvertedFile | undefined;
  /** The file that is being built. It contains the rows before `filledTo`. */
  private next: InvertedFile | undefined;
  private filledTo = '';
  private changesUntilBuild = 0;
  private retryAtMs = Number.NEGATIVE_INFINITY;

  /** Also starts a build if one is due. */
  static of(reader: PostingReader, index: IndexDefinition, field: number): ApproximateIndex {
    const name = `${index.id}/vectors/${field}`;
    let derived = reader.derived.get(name) as ApproximateIndex | undefined;
    if (derived === undefined) {
      derived = new ApproximateIndex(reader, name, index, field);
      reader.derived.set(name, derived);
    }
    derived.buildIfDue();
    return derived;
  }

  private constructor(
    private readonly reader: PostingReader,
    private readonly name: string,
    private readonly index: IndexDefinition,
    field: number,
  ) {
    this.field = index.fields[field] as VectorField;
    this.range = prefixRange(termOf(index.id, field));
  }

  /** The number of vectors that can be searched. */
  get size(): number {
    return this.current?.size ?? 0;
  }

  /** Returns the keys that are probably nearest, or undefined if the query must be answered exactly. */
  async findCandidates(blob: string, search: CandidateSearch): Promise<readonly string[] | undefined> {
    if (this.current === undefined || this.size < VECTORS_MIN) return undefined;
    const [query] = this.split(decodeVectors(this.field.elementType, blob));
    return query && (await this.current.search(query, search)).map(({ key }) => key);
  }

  onChange({ row, after }: PostingChange): void {
    if (row < this.range.from || row >= this.range.to) return;
    this.changesUntilBuild--;
    // This runs while a log entry is applied, which must not fail for lack of memory.
    try {
      if (row < this.filledTo) this.next?.set(keyNameOf(row), this.decode(after));
    } catch {
      this.abandonBuild();
    }
    try {
      this.current?.set(keyNameOf(row), this.decode(after));
    } catch {
      this.replaceCurrent(undefined);
      this.abandonBuild();
    }
  }

  private buildIfDue(): void {
    if (this.building !== undefined || this.changesUntilBuild > 0) return;
    if (this.reader.env.monotonicMs() < this.retryAtMs) return;
    const sampleMemory = new Reservation(this.reader.env.memory.vectorIndexes);
    this.building = this.reader.env.jobs
      .run(BUILD_JOB, (job) => this.build(job, sampleMemory))
      // Queries do not depend on the build. If the postings cannot be read, the exact search reports that.
      .catch(() => this.abandonBuild())
      .finally(() => {
        sampleMemory.release();
        this.building = undefined;
      });
  }

  private async build(job: Job, sampleMemory: Reservation): Promise<void> {
    const random = seededRandom(this.index.id);
    const vectorBytes = 4 * this.field.dimensions;
    const capacity = Math.min(SAMPLE_VECTORS_MAX, Math.floor(SAMPLE_BYTES_MAX / vectorBytes));
    const sample: Float32Array[] = [];
    let [keys, total] = [0, 0];
    this.changesUntilBuild = 0;
    await this.sweep(job, (_row, vectors) => {
      keys++;
      for (const vector of vectors) {
        // Reservoir sampling, which also shuffles the sample.
        const at = random.below(++total);
        if (sample.length < capacity) {
          sampleMemory.grow(vectorBytes);
          sample.push(sample[at] ?? vector);
        }
        if (at < capacity) sample[at] = vector;
      }
    });
    if (total < VECTORS_MIN) {
      const vectorsPerKey = total / keys || 1;
      this.changesUntilBuild += Math.max((VECTORS_MIN - total) / vectorsPerKey, keys / 10);
      return this.replaceCurrent(undefined);
    }
    // The calibration queries are held out, because the centroids fit their training vectors too well.
    const queries = sample.splice(0, CALIBRATION_QUERIES);
    const file = new InvertedFile(this.field, this.reader.env.memory.vectorIndexes);
    this.next = file;
    job.total = 2 * keys;
    const pause = (): Promise<void> | undefined => this.pause(job, file);
    await file.train(sample, total, random, pause);
    sample.length = 0;
    sampleMemory.release();
    await this.sweep(job, (row, vectors) => file.set(keyNameOf(row), vectors), file);
    await file.calibrate(queries, pause);
    if (this.next !== file) throw new StateReplaced();
    this.replaceCurrent(file);
    [this.next, this.filledTo] = [undefined, ''];
    this.changesUntilBuild += keys * REBUILD_SHARE;
  }

  /** Visits all postings. If they are added to a file, later changes to them are applied to that file too. */
  private async sweep(
    job: Job,
    visit: (row: string, vectors: readonly Float32Array[]) => void,
    file?: InvertedFile,
  ): Promise<void> {
    const { to } = this.range;
    const count = Math.min(BATCH_POSTINGS_MAX, Math.ceil(BATCH_ELEMENTS / this.field.dimensions));
    for (let { from } = this.range; from < to;) {
      await this.reader.sweep(from, to, count, ({ postings, next }) => {
        if (this.next !== file) return;
        for (const [row, value] of postings) visit(row, this.decode(value));
        job.done += postings.length;
        from = next ?? to;
        if (file !== undefined) this.filledTo = from;
      });
      await this.pause(job, file);
    }
  }

  /** Ends the build if it was abandoned, or if the index was dropped. */
  private pause(job: Job, file: InvertedFile | undefined): Promise<void> | undefined {
    if (this.next !== file || this.reader.derived.get(this.name) !== this) throw new StateReplaced();
    return job.yieldIfDue();
  }

  private replaceCurrent(file: InvertedFile | undefined): void {
    this.current?.reservation.release();
    this.current = file;
  }

  private abandonBuild(): void {
    this.next?.reservation.release();
    [this.next, this.filledTo] = [undefined, ''];
    this.changesUntilBuild = 0;
    this.retryAtMs = this.reader.env.monotonicMs() + RETRY_DELAY_MS;
  }

  private decode(value: string | undefined): readonly Float32Array[] {
    return value === undefined
      ? []
      : this.split(decodeVectors(storedType(this.field, this.index.keyType), value));
  }

  /** Copies consecutive vectors, and normalizes them for COSINE. Vectors that are not finite are left out. */
  private split(elements: Vector): readonly Float32Array[] {
    const { dimensions, metric } = this.field;
    const vectors: Float32Array[] = [];
    for (let from = 0; from < elements.length; from += dimensions) {
      const vector = new Float32Array(elements.subarray(from, from + dimensions));
      const norm = Math.sqrt(squaredNorm(vector));
      if (metric === 'COSINE' && norm > 0) for (let at = 0; at < dimensions; at++) vector[at]! /= norm;
      if (Number.isFinite(norm)) vectors.push(vector);
    }
    return vectors;
  }
}
