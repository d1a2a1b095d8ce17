/**
 * Writes the vectors of a run. A large run of an HNSW field is an inverted file: k-means divides its vectors into *cells*,
 * and a query scans those whose centroids are nearest. Any other run has a single cell.
 */

import type { Random } from '../../runtime/random.js';
import { sliceOf } from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import type { VectorField } from '../index/definition.js';
import { decodeVectors, storedType } from '../index/vectors.js';
import { forEachInList } from '../storage/list-reader.js';
import type { Run, SectionName, VectorSummary } from '../storage/run.js';
import type { RunWriter } from '../storage/run-writer.js';
import type { Layer } from '../storage/segment.js';
import { Calibration } from '../vectors/calibration.js';
import { addScaled, Centroids } from '../vectors/centroids.js';
import { ENTRIES_PER_CELL, isSameOrigin, originOf, Point, rowAsQuery } from '../vectors/packed-vectors.js';
import { SCORED_ROWS_MAX } from '../vectors/quantized-rows.js';
import type { WriteContext } from './settings.js';

/** A batch of at least this many vectors can have an origin of its own. */
const ORIGIN_SAMPLE = { min: 32, max: 128 };
const SAMPLES_PER_CELL = 16;
/** The most that a merge holds in order to train the centroids, and then to group the vectors by cell. */
export const MERGE_BUFFER_BYTES = 32 * 1024 * 1024;
/** A merge keeps the cells of its largest input until this share of the vectors is newer than they are. */
const ADDED_SHARE_MAX = 1 / 3;
const DOC_BYTES = 4;

export interface MergedLayer extends Layer {
  readonly numbers: Int32Array | undefined;
}

/** Returns -1 for an entry that the merge drops. */
export function renumber({ hidden, numbers }: MergedLayer, doc: number): number {
  if (hidden?.has(doc)) return -1;
  return numbers === undefined ? doc : numbers[doc]!;
}

/** Gathers rows into list entries that nearly fill a block. */
class RowPacker {
  count = 0;
  private entry = 0;

  constructor(private readonly out: RunWriter) {}

  add(row: Buffer): void {
    if (this.out.scratch.length + row.length > this.out.blockBytes) this.flush();
    this.out.scratch.raw(row);
    this.count++;
  }

  startCell(cell: number): void {
    this.flush();
    this.entry = cell * ENTRIES_PER_CELL;
  }

  end(section: SectionName): void {
    this.flush();
    this.out.endSection(section);
  }

  private flush(): void {
    if (this.out.scratch.length > 0) this.out.addScratch(this.entry++);
  }
}

function finishField(
  out: RunWriter,
  number: number,
  origin: Float64Array | undefined,
  summary: VectorSummary,
): void {
  if (summary.count === 0) return;
  out.header.vectors[number] = summary;
  if (origin !== undefined) out.addBytes(0, new Uint8Array(origin.buffer));
  out.endSection(`${number}/origin`);
}

export async function buildCells(
  { index, task, out }: WriteContext,
  number: number,
  vectors: readonly { readonly doc: number; readonly blob: string }[],
  largest: Run | undefined,
): Promise<void> {
  const field = index.fields[number] as VectorField;
  const point = new Point(field);
  const decode = (blob: string): Point => point.set(decodeVectors(storedType(field, index.keyType), blob));
  let origin = largest && (await task.attempt(() => originOf(task, largest, number)));
  if (vectors.length >= ORIGIN_SAMPLE.min) {
    const step = Math.ceil(vectors.length / ORIGIN_SAMPLE.max);
    origin = chooseOrigin(
      origin,
      vectors.filter((_, at) => at % step === 0).map(({ blob }) => decode(blob).elements.slice()),
    );
  }
  const [packer, row] = [new RowPacker(out), Buffer.alloc(point.rowBytes)];
  await task.forEach(vectors, ({ doc, blob }) => {
    packer.add(decode(blob).shift(origin, -1).pack(doc, row));
    task.spend(field.dimensions >> 3);
  });
  packer.end(`${number}/cells`);
  finishField(out, number, origin, { count: packer.count, cells: 1, probedShare: 1, added: 0 });
}

/**
 * An offset that all vectors share would use up their precision. But a merge must quantize again if origins differ, so the
 * inherited one is kept while it is about as close to the mean as the vectors are.
 */
function chooseOrigin(
  inherited: Float64Array | undefined,
  sample: readonly Float64Array[],
): Float64Array | undefined {
  const mean = new Float64Array(sample[0]!.length);
  for (const vector of sample) addScaled(mean, vector, 1 / sample.length);
  const squaredDistance = (vector: Float64Array | undefined): number =>
    mean.reduce((sum, element, at) => sum + (element - (vector?.[at] ?? 0)) ** 2, 0);
  return squaredDistance(inherited) > (2 * sumOf(sample, squaredDistance)) / sample.length ? mean : inherited;
}

export async function mergeCells(
  context: WriteContext,
  number: number,
  layers: readonly MergedLayer[],
): Promise<void> {
  const { task, out } = context;
  const countOf = ({ run }: Layer): number => run.header.vectors[number]!.count;
  const largest = layers.reduce((a, b) => (countOf(a) >= countOf(b) ? a : b));
  const origin = await task.attempt(() => originOf(task, largest.run, number));
  finishField(
    out,
    number,
    origin,
    await new CellMerger(context, number, layers, largest, origin).write(sumOf(layers, countOf)),
  );
}

function cellsFor(vectors: number): number {
  return Math.min(SCORED_ROWS_MAX, Math.ceil(2 * Math.sqrt(vectors)));
}

class CellMerger {
  private readonly field: VectorField;
  private readonly point: Point;

  constructor(
    private readonly context: WriteContext,
    private readonly number: number,
    private readonly layers: readonly MergedLayer[],
    private readonly largest: Layer,
    private readonly origin: Float64Array | undefined,
  ) {
    this.field = context.index.fields[number] as VectorField;
    this.point = new Point(this.field);
  }

  /** `countMax` includes the vectors that are dropped. */
  async write(countMax: number): Promise<VectorSummary> {
    const { out, settings } = this.context;
    // Queries wait for the merges in memory, so those do not train.
    if (this.field.algorithm === 'HNSW' && out.isStored && countMax >= settings.clusteredVectorsMin) {
      const summary = await this.writeClusters(countMax);
      if (summary !== undefined) return summary;
    }
    const packer = new RowPacker(out);
    await this.scan((row) => packer.add(row));
    packer.end(`${this.number}/cells`);
    return { count: packer.count, cells: 1, probedShare: 1, added: 0 };
  }

  /** Returns undefined if too few vectors are left. */
  private async writeClusters(countMax: number): Promise<VectorSummary | undefined> {
    const { task, memory, settings, random } = this.context;
    const { field } = this;

    const { sample, count, unassigned } = await this.sample(countMax, random);
    if (count < settings.clusteredVectorsMin) return undefined;
    const allocator = { grow: (bytes: number): void => memory.resize(memory.bytes + bytes) };
    const calibration = new Calibration(field, this.origin, sample, allocator);
    const previous = this.largest.run.header.vectors[this.number]!;
    const added = previous.added + unassigned;
    const keepsCells =
      previous.cells > 1 && previous.cells <= 2 * cellsFor(count) && added <= ADDED_SHARE_MAX * count;
    const centroids = new Centroids(
      keepsCells ? previous.cells : Math.min(cellsFor(count), sample.length >> 2),
      field.dimensions,
      allocator,
    );
    await (keepsCells ? this.readCentroids(centroids) : centroids.train(sample, random, task.pause));
    sample.length = 0;
    const [cellOf, sizes, elements] = [
      new Uint16Array(count),
      new Int32Array(centroids.count),
      new Int16Array(field.dimensions),
    ];
    await this.scan((row, at, oldCell) => {
      const query = rowAsQuery(row, elements);
      const cell = keepsCells && oldCell !== undefined ? oldCell : centroids.nearestTo(query);
      cellOf[at] = cell;
      sizes[cell]!++;
      calibration.observe(query, cell);
      task.spend((centroids.count * field.dimensions) >> 9);
    });
    await this.writeCentroids(centroids);
    await this.writeByCell(cellOf, sizes);
    return {
      count,
      cells: centroids.count,
      probedShare: calibration.probedShare(centroids),
      added: keepsCells ? added : 0,
    };
  }

  /** Reservoir sampling, which also shuffles the sample. `unassigned` counts the vectors outside the largest input. */
  private async sample(
    countMax: number,
    random: Random,
  ): Promise<{ readonly sample: Float32Array[]; readonly count: number; readonly unassigned: number }> {
    const { dimensions } = this.field;
    const capacity = Math.min(
      SAMPLES_PER_CELL * cellsFor(countMax),
      Math.floor(MERGE_BUFFER_BYTES / 4 / dimensions),
    );
    const sample: Float32Array[] = [];
    let unassigned = 0;
    const count = await this.scan((row, seen, oldCell) => {
      const at = random.below(seen + 1);
      if (oldCell === undefined) unassigned++;
      if (at >= capacity) return;
      const replaced = sample[at];
      if (seen < capacity && replaced !== undefined) sample.push(replaced);
      sample[at] = seen < capacity ? new Float32Array(dimensions) : replaced!;
      sample[at].set(this.point.unpack(row).elements);
    });
    return { sample, count, unassigned };
  }

  private readCentroids(centroids: Centroids): Promise<void> {
    const { point } = this;
    return forEachInList(
      this.context.task,
      this.largest.run,
      `${this.number}/centroids`,
      ({ bytes, at, end }) => {
        for (let from = at; from < end; from += point.rowBytes)
          centroids.set(
            centroids.vectors.length,
            new Float32Array(point.unpack(sliceOf(bytes, from, point.rowBytes)).elements),
          );
      },
    );
  }

  private async writeCentroids({ vectors }: Centroids): Promise<void> {
    const { task, out } = this.context;
    const [packer, point, row] = [
      new RowPacker(out),
      new Point(this.field),
      Buffer.alloc(this.point.rowBytes),
    ];
    await task.forEach(vectors, (vector, cell) => {
      point.elements.set(vector);
      packer.add(point.pack(cell, row));
    });
    packer.end(`${this.number}/centroids`);
  }

  /** A counting sort, which scans the input once for each buffer of output. */
  private async writeByCell(cellOf: Uint16Array, sizes: Int32Array): Promise<void> {
    const { task, out } = this.context;
    const { rowBytes } = this.point;
    const starts = new Int32Array(sizes.length + 1);
    for (const [cell, size] of sizes.entries()) starts[cell + 1] = starts[cell]! + size;
    const capacity = Math.min(cellOf.length, Math.floor(MERGE_BUFFER_BYTES / rowBytes));
    const buffer = Buffer.allocUnsafeSlow(capacity * rowBytes);
    const packer = new RowPacker(out);
    for (let [written, cell] = [0, 0]; written < cellOf.length;) {
      const [first, next] = [written, starts.slice()];
      await this.scan((row, at) => {
        const place = next[cellOf[at]!]!++ - first;
        if (place >= 0 && place < capacity) buffer.set(row, place * rowBytes);
      });
      await task.repeat(() => {
        while (written >= starts[cell + 1]!) packer.startCell(++cell);
        packer.add(sliceOf(buffer, (written++ - first) * rowBytes, rowBytes));
        task.spend(rowBytes >> 5);
        return written < Math.min(cellOf.length, first + capacity);
      });
    }
    packer.end(`${this.number}/cells`);
  }

  /** Visits the remaining rows, converted to the new run's numbers and origin, and returns their count. */
  private async scan(
    visit: (row: Buffer, at: number, cellInLargest: number | undefined) => void,
  ): Promise<number> {
    const { task } = this.context;
    const { point, number } = this;
    const row = Buffer.alloc(point.rowBytes);
    let count = 0;
    for (const layer of this.layers) {
      const origin = await task.attempt(() => originOf(task, layer.run, number));
      const isMoved = !isSameOrigin(origin, this.origin);
      await forEachInList(task, layer.run, `${number}/cells`, ({ bytes, at, end, number: entry }) => {
        const cell = layer === this.largest ? Math.floor(entry / ENTRIES_PER_CELL) : undefined;
        for (let from = at; from < end; from += row.length) {
          const doc = renumber(layer, bytes.readInt32LE(from + row.length - DOC_BYTES));
          if (doc < 0) continue;
          row.set(sliceOf(bytes, from, row.length));
          row.writeInt32LE(doc, row.length - DOC_BYTES);
          visit(
            isMoved ? point.unpack(row).shift(origin, 1).shift(this.origin, -1).pack(doc, row) : row,
            count++,
            cell,
          );
        }
        task.spend((end - at) >> 5);
      });
    }
    return count;
  }
}
