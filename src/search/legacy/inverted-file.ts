/**
 * An inverted file index (IVF) with scalar quantization. Each vector belongs to the cell of its nearest centroid,
 * and is stored as its quantized difference from that centroid. A query scans only the cells that are nearest to it.
 *
 * A vector x has the score |x|² - 2 q·x for L2 and COSINE, and -2 q·x for IP. Both increase with its distance.
 */

import { type MemoryAccount, Reservation } from '../../runtime/memory/account.js';
import type { Random } from '../../runtime/random.js';
import type { VectorField } from '../index/definition.js';
import type { Pause } from '../storage/task.js';
import { addScaled, Centroids, squaredNorm } from '../vectors/centroids.js';
import { QuantizedRows, quantizeQuery, SCORED_ROWS_MAX } from '../vectors/quantized-rows.js';

/** Cells grow and shrink by blocks of this many consecutive rows. */
const BLOCK_ROWS = 32;
/** An estimate of the heap memory for a row's key and its entry in `rowsByKey`. */
const ROW_OVERHEAD_BYTES = 160;
const SAMPLES_PER_CELL_MIN = 12;
/** The default number of probed cells is the lowest that reaches this recall@10 on sample queries. */
const CALIBRATED_RECALL = 0.98;
const CALIBRATION_NEIGHBORS = 10;
const PROBES_MIN = 8;
/** A query scans at least this many vectors for each candidate that it returns. */
const SCANNED_PER_CANDIDATE = 20;

interface Cell {
  readonly blocks: number[];
  size: number;
}

export interface CandidateSearch {
  readonly count: number;
  /** Multiplies the default number of probed cells. */
  readonly effort: number;
  readonly filter?: { has(key: string): boolean } | undefined;
  readonly pause: Pause;
}

export interface Candidate {
  readonly key: string;
  readonly score: number;
  /** The number of cells that were probed before the candidate's cell. */
  readonly probe: number;
}

/** Keeps the best `count` distinct keys, by insertion sort. */
class Candidates {
  /** A vector whose score is not below this cannot be among the best. */
  threshold = Number.POSITIVE_INFINITY;
  readonly sorted: Candidate[] = [];
  private readonly keys = new Set<string>();

  constructor(private readonly count: number) {}

  add(candidate: Candidate): void {
    const { sorted, keys } = this;
    if (keys.has(candidate.key)) {
      const existing = sorted.findIndex(({ key }) => key === candidate.key);
      if (sorted[existing]!.score <= candidate.score) return;
      sorted.splice(existing, 1);
    }
    keys.add(candidate.key);
    let at = sorted.length;
    for (; at > 0 && sorted[at - 1]!.score > candidate.score; at--) sorted[at] = sorted[at - 1]!;
    sorted[at] = candidate;
    if (sorted.length > this.count) keys.delete(sorted.pop()!.key);
    if (sorted.length === this.count) this.threshold = sorted[this.count - 1]!.score;
  }
}

/** All vectors that are passed to this class must be finite, and for COSINE they must have a norm of 1 or 0. */
export class InvertedFile {
  /** The number of vectors. */
  size = 0;
  readonly reservation: Reservation;
  private readonly metric: VectorField['metric'];
  /** Subtracted from all vectors, so that an offset that they share does not cost precision. It is 0 for IP. */
  private readonly origin: Float32Array;
  private readonly residual: Float32Array;
  private readonly rows: QuantizedRows;
  private readonly scores = new Float64Array(BLOCK_ROWS);
  private readonly cells: Cell[] = [];
  private readonly cellOfBlock: Cell[] = [];
  private readonly freeBlocks: number[] = [];
  private readonly keyOfRow: string[] = [];
  private readonly rowsByKey = new Map<string, number[]>();
  private centroids!: Centroids;
  private probes = PROBES_MIN;

  constructor({ dimensions, metric }: VectorField, account: MemoryAccount) {
    this.metric = metric;
    this.origin = new Float32Array(dimensions);
    this.residual = new Float32Array(dimensions);
    this.reservation = new Reservation(account).tiedTo(this);
    this.rows = new QuantizedRows(dimensions, this.reservation);
  }

  /** Chooses the cells for `total` vectors. It must be called once, before any other method. It modifies the sample. */
  async train(sample: readonly Float32Array[], total: number, random: Random, pause: Pause): Promise<void> {
    const { origin } = this;
    const count = Math.ceil(
      Math.min(2 * Math.sqrt(total), sample.length / SAMPLES_PER_CELL_MIN, SCORED_ROWS_MAX),
    );
    this.centroids = new Centroids(count, origin.length, this.reservation);
    this.rows.ensureCapacity(total);
    for (let cell = 0; cell < count; cell++) this.cells.push({ blocks: [], size: 0 });
    if (this.metric !== 'IP') {
      const first = sample.slice(0, 256);
      for (const vector of first) addScaled(origin, vector, 1 / first.length);
      for (const vector of sample) {
        addScaled(vector, origin, -1);
        await pause();
      }
    }
    await this.centroids.train(sample, random, pause);
  }

  /** Sets the default number of probed cells. The queries are vectors of the index, so each also finds itself. */
  async calibrate(queries: readonly Float32Array[], pause: Pause): Promise<void> {
    const probes: number[] = [];
    const search = { count: CALIBRATION_NEIGHBORS + 1, effort: Number.POSITIVE_INFINITY, pause };
    for (const query of queries)
      for (const { probe } of (await this.search(query, search)).slice(1)) probes.push(probe + 1);
    probes.sort((a, b) => a - b);
    this.probes = Math.max(PROBES_MIN, probes[Math.floor(probes.length * CALIBRATED_RECALL)] ?? 0);
  }

  /** Replaces the vectors of a key. It modifies the arrays. */
  set(key: string, vectors: readonly Float32Array[]): void {
    const previous = this.rowsByKey.get(key) ?? [];
    while (previous.length > 0) this.removeRow(previous.pop()!);
    if (vectors.length === 0) this.rowsByKey.delete(key);
    else
      this.rowsByKey.set(
        key,
        vectors.map((vector) => this.addRow(key, vector)),
      );
  }

  /** Returns the best candidates in order. Keys that are written during a pause may be missed or outdated. */
  async search(vector: Float32Array, search: CandidateSearch): Promise<readonly Candidate[]> {
    const { count, effort, filter, pause } = search;
    const { centroids, scores, keyOfRow } = this;
    this.residual.set(vector);
    addScaled(this.residual, this.origin, -1);
    const query = quantizeQuery(this.residual);
    const cellScores = centroids.score(query).slice();
    if (this.metric === 'IP')
      for (let cell = 0; cell < cellScores.length; cell++) cellScores[cell]! -= centroids.squaredNorms[cell]!;
    const candidates = new Candidates(count);
    for (let probe = 0, scanned = 0; probe < centroids.count; probe++) {
      const hasEnough =
        candidates.sorted.length >= count && scanned >= count * SCANNED_PER_CANDIDATE * effort;
      if (hasEnough && probe >= this.probes * effort) break;
      let nearest = 0;
      for (let cell = 1; cell < cellScores.length; cell++)
        if (cellScores[cell]! < cellScores[nearest]!) nearest = cell;
      // The centroid contributes -2 q·c to the score of each vector in its cell.
      const base = cellScores[nearest]! - (this.metric === 'IP' ? 0 : centroids.squaredNorms[nearest]!);
      cellScores[nearest] = Number.POSITIVE_INFINITY;
      const { blocks, size } = this.cells[nearest]!;
      for (let block = 0; block < blocks.length; block++) {
        const first = blocks[block]! * BLOCK_ROWS;
        const rows = Math.min(BLOCK_ROWS, size - block * BLOCK_ROWS);
        this.rows.score(query, first, rows, scores);
        for (let n = 0; n < rows; n++) {
          const score = base + scores[n]!;
          if (score >= candidates.threshold) continue;
          const key = keyOfRow[first + n]!;
          if (filter === undefined || filter.has(key)) candidates.add({ key, score, probe });
        }
      }
      scanned += size;
      await pause();
    }
    return candidates.sorted;
  }

  private addRow(key: string, vector: Float32Array): number {
    // A zero vector has a cosine of 0 with every query, like a unit vector at a squared distance of 2 instead of 1.
    const penalty = this.metric === 'COSINE' && squaredNorm(vector) === 0 ? 1 : 0;
    addScaled(vector, this.origin, -1);
    const nearest = this.centroids.findNearest(vector);
    const [cell, centroid] = [this.cells[nearest]!, this.centroids.vectors[nearest]!];
    if (cell.size % BLOCK_ROWS === 0) this.addBlock(cell);
    const row = cell.blocks.at(-1)! * BLOCK_ROWS + (cell.size++ % BLOCK_ROWS);
    addScaled(vector, centroid, -1);
    this.rows.write(row, vector);
    addScaled(vector, centroid, 1);
    this.rows.setBias(row, this.metric === 'IP' ? 0 : squaredNorm(vector) + penalty);
    this.keyOfRow[row] = key;
    this.size++;
    return row;
  }

  private addBlock(cell: Cell): void {
    const block = this.freeBlocks.pop() ?? this.cellOfBlock.length;
    if (block === this.cellOfBlock.length) {
      this.reservation.grow(BLOCK_ROWS * ROW_OVERHEAD_BYTES);
      this.rows.ensureCapacity((block + 1) * BLOCK_ROWS);
      for (let n = 0; n < BLOCK_ROWS; n++) this.keyOfRow.push('');
    }
    this.cellOfBlock[block] = cell;
    cell.blocks.push(block);
  }

  /** Fills the gap with the last row of the same cell. */
  private removeRow(row: number): void {
    const cell = this.cellOfBlock[Math.floor(row / BLOCK_ROWS)]!;
    const last = cell.blocks.at(-1)! * BLOCK_ROWS + (--cell.size % BLOCK_ROWS);
    if (last !== row) {
      const movedKey = this.keyOfRow[last]!;
      const movedRows = this.rowsByKey.get(movedKey)!;
      movedRows[movedRows.indexOf(last)] = row;
      this.keyOfRow[row] = movedKey;
      this.rows.copy(last, row);
    }
    this.keyOfRow[last] = '';
    if (cell.size % BLOCK_ROWS === 0) this.freeBlocks.push(cell.blocks.pop()!);
    this.size--;
  }
}
