/**
 * Scans the packed vectors of a field. An exact scan reads all cells. An approximate one reads them from the nearest centroid
 * outward, and continues for as long as it keeps finding results. A filter that excludes the query's neighborhood thus costs
 * time instead of recall.
 */

import { Heap } from '../../util/heap.js';
import { sumOf } from '../../util/lists.js';
import type { VectorField } from '../index/definition.js';
import type { VectorProbe } from '../query/syntax.js';
import { forEachInList, type ListReader, openList } from '../storage/list-reader.js';
import type { VectorSummary } from '../storage/run.js';
import type { Layer, Segment } from '../storage/segment.js';
import { type EstimateSink, Estimator } from '../vectors/estimator.js';
import { ENTRIES_PER_CELL, isSameOrigin, originOf } from '../vectors/packed-vectors.js';
import type { MatchSet } from './match-set.js';
import type { Snapshot } from './snapshot.js';

/** As in Redis. Other values scale the effort. */
const DEFAULT_EF_RUNTIME = 10;
/** The scan ends once it has read this much more than it had at its latest result. A filter invalidates the calibration. */
const PATIENCE = { unfiltered: 0.5, filtered: 3 };
/** It reads at least this many eligible vectors for each result. */
const SCANNED_PER_RESULT = 40;

const LONG_CELL_BLOCKS = 4;
const REJECTED_MAX = 65_536;

export interface Collector {
  readonly threshold: number;
  /** Returns true if the vector is probably among the results. */
  add(segment: Segment, doc: number, distance: number, error: number): boolean;
}

/** The cells of one run that have yet to be scanned. */
interface Source extends MatchSet, Layer, VectorSummary {
  readonly estimator: Estimator;
  readonly list: ListReader;
  /** The distance of each centroid, which is infinite once its cell has been scanned. */
  readonly distances: Float64Array;
  probes: number;
}

export class CellScan implements EstimateSink {
  threshold = Number.POSITIVE_INFINITY;
  private readonly field: VectorField;
  private readonly estimators: Estimator[] = [];
  private source!: Source;
  private hasResult = false;
  /** The upper bounds of the nearest vectors that the filter has rejected. */
  private rejected: number[] = [];

  constructor(
    private readonly snapshot: Snapshot,
    private readonly probe: VectorProbe,
    private readonly collector: Collector,
  ) {
    this.field = snapshot.index.fields[probe.field] as VectorField;
  }

  async run(sets: readonly MatchSet[], results: number, efRuntime?: number): Promise<void> {
    const sources = await this.open(sets);
    const effort =
      Math.max(1, (efRuntime ?? this.field.tuning.EF_RUNTIME) || DEFAULT_EF_RUNTIME) / DEFAULT_EF_RUNTIME;
    const passingShare = sumOf(sets, ({ count }) => count) / sumOf(sets, ({ segment }) => segment.size);
    const patience =
      effort * PATIENCE[sets.some(({ docs }) => docs !== undefined) ? 'filtered' : 'unfiltered'];
    // The runs advance by equal shares of their cells, because the distances of cells of different sizes are not comparable.
    const queue = new Heap<Source>((a, b) => a.probes / a.cells < b.probes / b.cells);
    for (const source of sources) queue.push(source);
    const clustered = sources.filter(({ cells }) => cells > 1).sort((a, b) => b.count - a.count);
    const minimum = Math.max(
      clustered[0]?.probedShare ?? 1,
      (SCANNED_PER_RESULT * results) / sumOf(clustered, ({ count }) => count),
    );
    // Runs with one cell are scanned first. The more results they supply, the longer it takes to find a better one.
    const headStart =
      clustered.length === 0
        ? 0
        : patience * (sumOf(sources, ({ count }) => count) / sumOf(clustered, ({ count }) => count) - 1);
    for (let limit = (effort * minimum) / passingShare; queue.first !== undefined;) {
      const source = queue.first;
      const share = source.probes / source.cells;
      if (share >= limit + headStart && this.collector.threshold < Number.POSITIVE_INFINITY) {
        // The scan must be as thorough as an unfiltered one that also finds the rejected vectors which are nearer.
        this.rejected = this.rejected.filter((bound) => bound < this.collector.threshold);
        limit = Math.max(limit, effort * minimum * (1 + this.rejected.length / results));
        if (share >= limit + headStart) return;
      }
      if ((await this.scanNearestCell(source)) && source.cells > 1)
        limit = Math.max(limit, (share + 1 / clustered[0]!.cells) * (1 + patience));
      if (++source.probes === source.cells) queue.pop();
      else queue.replaceFirst(source);
    }
  }

  add(doc: number, distance: number, error: number): void {
    const { segment, hidden, docs } = this.source;
    if (hidden?.has(doc)) return;
    const isRejected = docs?.has(doc) === false;
    if (isRejected && this.rejected.length < REJECTED_MAX) this.rejected.push(distance + error);
    // A near vector that the filter rejects also shows that the scan has not yet left the results' radius.
    if (isRejected || this.collector.add(segment, doc, distance, error)) this.hasResult = true;
    this.threshold = this.collector.threshold;
  }

  private async open(sets: readonly MatchSet[]): Promise<readonly Source[]> {
    const { task } = this.snapshot;
    const { field } = this.probe;
    const isExact = this.snapshot.segments.every(
      ({ base }) => (base.header.vectors[field]?.cells ?? 1) === 1,
    );
    const sources: Source[] = [];
    for (const { segment, docs } of sets)
      for (const { run, hidden } of await segment.layers(task, field)) {
        const summary = run.header.vectors[field];
        if (summary === undefined) continue;
        const [origin, list] = await task.attempt(
          () => [originOf(task, run, field), openList(task, run, `${field}/cells`)] as const,
        );
        const [estimator, distances] = [this.estimatorFor(origin, isExact), new Float64Array(summary.cells)];
        const sink = new CentroidSink(distances);
        await forEachInList(task, run, `${field}/centroids`, (centroids) => estimator.scan(centroids, sink));
        sources.push({ segment, docs, run, hidden, estimator, list, distances, probes: 0, ...summary });
      }
    return sources;
  }

  private estimatorFor(origin: Float64Array | undefined, isExact: boolean): Estimator {
    const existing = this.estimators.find((estimator) => isSameOrigin(estimator.origin, origin));
    if (existing === undefined)
      this.estimators.push(new Estimator(this.field, this.probe.blob, origin, isExact));
    return existing ?? this.estimators.at(-1)!;
  }

  /** Returns true if the cell had a result. */
  private async scanNearestCell(source: Source): Promise<boolean> {
    const { task } = this.snapshot;
    const { distances, list, estimator } = source;
    let cell = 0;
    for (let other = 1; other < distances.length; other++)
      if (distances[other]! < distances[cell]!) cell = other;
    distances[cell] = Number.POSITIVE_INFINITY;
    [this.source, this.hasResult, this.threshold] = [source, false, this.collector.threshold];
    let entry = cell * ENTRIES_PER_CELL;
    task.readsAhead = list.count > LONG_CELL_BLOCKS * source.cells;
    await task.repeat(() => {
      if (list.jump(entry) !== entry) return false;
      estimator.scan(list, this);
      task.spend((list.end - list.at) >> 7);
      entry++;
      return true;
    });
    task.readsAhead = false;
    return this.hasResult;
  }
}

class CentroidSink implements EstimateSink {
  readonly threshold = Number.POSITIVE_INFINITY;

  constructor(private readonly distances: Float64Array) {}

  add(cell: number, distance: number): void {
    this.distances[cell] = distance;
  }
}
