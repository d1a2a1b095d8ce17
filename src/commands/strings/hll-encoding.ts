/**
 * The HyperLogLog encoding. It is byte-compatible with Redis, so values can be copied between the two with
 * GET and SET.
 *
 * A value is: "HYLL" | u8 encoding (0 = dense, 1 = sparse) | 3 zero bytes | u64 cached cardinality |
 * registers. The cardinality is little-endian, and its highest bit is set when it is stale.
 *
 * There are 16,384 registers with values from 0 to 51. The dense encoding packs them into six bits each,
 * least significant bit first. The sparse encoding is a sequence of runs:
 * - 00nnnnnn: n + 1 zeros
 * - 01nnnnnn nnnnnnnn: n + 1 zeros
 * - 1vvvvvnn: n + 1 registers with the value v + 1
 *
 * A sparse value is permanently converted to dense when a register exceeds 32 or the string grows beyond
 * `SPARSE_BYTES_MAX`.
 */

import { murmur64 } from '../util/murmur.js';
import { estimateCardinality } from './hll-estimate.js';

const MAGIC = Buffer.from('HYLL');
const HEADER_BYTES = 16;
const REGISTERS = 16_384;
const INDEX_BITS = 14;
/** The number of hash bits that remain after the register index. */
const RANK_BITS = 64 - INDEX_BITS;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8;
const SPARSE_BYTES_MAX = 3000;
const SPARSE_VALUE_MAX = 32;
const LONG_RUN_MIN = 65;
const STALE = 0x80;
/**
 * Up to this many elements are added to a sparse sketch by editing its runs. For more, all registers are
 * decoded once.
 */
const IN_PLACE_ELEMENTS_MAX = 8;

export type Registers = Uint8Array;

export function emptyRegisters(): Registers {
  return new Uint8Array(REGISTERS);
}

/** Returns whether a string looks like a HyperLogLog. A sparse one may still turn out to be corrupt. */
export function isSketch(bytes: Buffer): boolean {
  if (bytes.length < HEADER_BYTES || !bytes.subarray(0, 4).equals(MAGIC)) return false;
  return isDense(bytes) ? bytes.length === DENSE_BYTES : bytes[4] === 1;
}

export function isDense(bytes: Buffer): boolean {
  return bytes[4] === 0;
}

/** Decodes a sketch's registers. Returns undefined if its runs do not cover exactly all registers. */
export function decodeRegisters(bytes: Buffer): Registers | undefined {
  const registers = emptyRegisters();
  return mergeRegisters(registers, bytes) ? registers : undefined;
}

/**
 * Merges a sketch into `registers` by taking the maximum of each register. Returns false if the sketch is
 * corrupt.
 */
export function mergeRegisters(registers: Registers, bytes: Buffer): boolean {
  if (!isDense(bytes)) return mergeSparseRegisters(registers, bytes);
  // Three bytes hold four registers.
  for (let index = 0, at = HEADER_BYTES; index < REGISTERS; index += 4, at += 3) {
    const packedRegisters = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16);
    for (let i = 0; i < 4; i++) {
      const value = (packedRegisters >> (6 * i)) & 63;
      if (value > registers[index + i]!) registers[index + i] = value;
    }
  }
  return true;
}

/** Iterates over the runs of a sparse sketch. */
export class RunIterator {
  /** `at` and `end` are the byte range of the current run. */
  at = HEADER_BYTES;
  end = HEADER_BYTES;
  /** `from` and `to` are the registers that the current run covers, and `value` is their value. */
  from = 0;
  to = 0;
  value = -1;

  constructor(private readonly bytes: Buffer) {}

  /** Advances to the next run. Returns false after the last run, leaving `end` and `to` unchanged. */
  next(): boolean {
    if (this.end >= this.bytes.length) return false;
    this.at = this.end;
    this.from = this.to;
    const code = this.bytes[this.end++]!;
    this.value = code >= 0x80 ? ((code >> 2) & 31) + 1 : 0;
    if (code >= 0x80) this.to += (code & 3) + 1;
    else if (code < 0x40) this.to += code + 1;
    else this.to += ((code & 63) << 8) + (this.bytes[this.end++] ?? 0) + 1;
    return true;
  }

  /**
   * Advances to the first run with a different value, or past the last run. Returns the byte offset and
   * register index of that position.
   */
  skip(value: number): { readonly at: number; readonly register: number } {
    while (this.next()) if (this.value !== value) return { at: this.at, register: this.from };
    return { at: this.end, register: this.to };
  }
}

function mergeSparseRegisters(registers: Registers, bytes: Buffer): boolean {
  const runs = new RunIterator(bytes);
  while (runs.next()) {
    if (runs.to > REGISTERS) return false;
    if (runs.value === 0) continue;
    for (let index = runs.from; index < runs.to; index++) {
      if (runs.value > registers[index]!) registers[index] = runs.value;
    }
  }
  return runs.to === REGISTERS;
}

function getDenseRegister(bytes: Buffer, index: number): number {
  const bit = index * 6;
  const at = HEADER_BYTES + (bit >> 3);
  return ((bytes[at]! | ((bytes[at + 1] ?? 0) << 8)) >> (bit & 7)) & 63;
}

function setDenseRegister(bytes: Buffer, index: number, value: number): void {
  const bit = index * 6;
  const at = HEADER_BYTES + (bit >> 3);
  const shift = bit & 7;
  bytes[at] = (bytes[at]! & ~(63 << shift)) | (value << shift);
  if (shift > 2) bytes[at + 1] = (bytes[at + 1]! & ~(63 >> (8 - shift))) | (value >> (8 - shift));
}

/** Encodes registers. Uses the dense encoding if `wasDense` is set or they don't fit the sparse encoding. */
export function encodeSketch(registers: Registers, wasDense: boolean): Buffer {
  const runs = wasDense ? undefined : encodeRuns(registers);
  if (runs !== undefined) return Buffer.concat([createHeader(1), Buffer.from(runs)]);
  const bytes = Buffer.alloc(DENSE_BYTES);
  createHeader(0).copy(bytes);
  for (let index = 0; index < REGISTERS; index++) {
    if (registers[index] !== 0) setDenseRegister(bytes, index, registers[index]!);
  }
  return bytes;
}

/** Returns a header whose cached cardinality is marked as stale. */
function createHeader(encoding: 0 | 1): Buffer {
  const bytes = Buffer.alloc(HEADER_BYTES);
  MAGIC.copy(bytes);
  bytes[4] = encoding;
  bytes[HEADER_BYTES - 1] = STALE;
  return bytes;
}

/** Encodes registers as sparse runs. Returns undefined if the result is too long or a value is too large. */
function encodeRuns(registers: Registers): number[] | undefined {
  const runs: number[] = [];
  for (let from = 0, to = 1; from < REGISTERS; from = to++) {
    const value = registers[from]!;
    while (to < REGISTERS && registers[to] === value) to++;
    if (value > SPARSE_VALUE_MAX || runs.length > SPARSE_BYTES_MAX - HEADER_BYTES) return undefined;
    pushRuns(runs, value, to - from);
  }
  return runs.length > SPARSE_BYTES_MAX - HEADER_BYTES ? undefined : runs;
}

/** Appends the runs for `count` registers of the same value. `count` may be 0. */
function pushRuns(runs: number[], value: number, count: number): void {
  if (value > 0) {
    for (let remaining = count; remaining > 0; remaining -= 4)
      runs.push(0x80 | ((value - 1) << 2) | (Math.min(remaining, 4) - 1));
  } else if (count >= LONG_RUN_MIN) {
    runs.push(0x40 | ((count - 1) >> 8), (count - 1) & 0xff);
  } else if (count > 0) {
    runs.push(count - 1);
  }
}

export const EMPTY_SKETCH = encodeSketch(emptyRegisters(), false);

/** The effect of adding an element: register `index` is raised to at least `rank`. */
export interface Observation {
  readonly index: number;
  readonly rank: number;
}

/**
 * Returns the sketch with the elements added. Returns the same Buffer if no register changed, and undefined
 * if the sketch is corrupt.
 */
export function addElements(bytes: Buffer, elements: readonly Buffer[]): Buffer | undefined {
  const observations = elements.map(observe);
  if (isDense(bytes)) return updateDense(bytes, observations);
  const sparse = observations.length <= IN_PLACE_ELEMENTS_MAX ? updateSparse(bytes, observations) : undefined;
  if (sparse !== undefined) return sparse;
  const registers = decodeRegisters(bytes);
  if (registers === undefined) return undefined;
  let changed = false;
  for (const { index, rank } of observations) {
    if (registers[index]! >= rank) continue;
    registers[index] = rank;
    changed = true;
  }
  return changed ? encodeSketch(registers, false) : bytes;
}

/** Applies observations to a sparse sketch. Returns undefined if it cannot stay sparse or is corrupt. */
function updateSparse(bytes: Buffer, observations: readonly Observation[]): Buffer | undefined {
  let changed: Buffer | undefined = bytes;
  for (const observation of observations) {
    if (changed === undefined || observation.rank > SPARSE_VALUE_MAX) return undefined;
    changed = updateSparseRegister(changed, observation);
  }
  return changed === undefined || changed.length > SPARSE_BYTES_MAX ? undefined : changed;
}

/**
 * Raises one register of a sparse sketch. Only the runs around the register are rewritten: those with its old
 * value, and adjacent runs with its new value. The result is identical to re-encoding all registers.
 */
function updateSparseRegister(bytes: Buffer, { index, rank }: Observation): Buffer | undefined {
  const runs = new RunIterator(bytes);
  let [at, from, value] = [0, 0, -1];
  let [atBefore, fromBefore, before] = [0, 0, -1];
  while (runs.to <= index) {
    if (!runs.next()) return undefined;
    if (runs.value === value) continue;
    [atBefore, fromBefore, before] = [at, from, value];
    [at, from, value] = [runs.at, runs.from, runs.value];
  }
  if (value >= rank) return bytes;
  const isJoiningBefore = from === index && before === rank;
  let end = runs.skip(value);
  const isJoiningNext = end.register === index + 1 && end.at < bytes.length && runs.value === rank;
  const to = end.register;
  if (isJoiningNext) end = runs.skip(rank);
  const written: number[] = [];
  pushRuns(written, value, index - from);
  pushRuns(
    written,
    rank,
    (isJoiningNext ? end.register : index + 1) - (isJoiningBefore ? fromBefore : index),
  );
  pushRuns(written, value, to - index - 1);
  const first = bytes.subarray(HEADER_BYTES, isJoiningBefore ? atBefore : at);
  return Buffer.concat([createHeader(1), first, Buffer.from(written), bytes.subarray(end.at)]);
}

/** Applies observations to a dense sketch. Only the raised registers are written. */
function updateDense(bytes: Buffer, observations: readonly Observation[]): Buffer {
  let changed = bytes;
  for (const { index, rank } of observations) {
    if (getDenseRegister(changed, index) >= rank) continue;
    if (changed === bytes) changed = Buffer.from(bytes);
    setDenseRegister(changed, index, rank);
  }
  if (changed !== bytes) changed[HEADER_BYTES - 1]! |= STALE;
  return changed;
}

/**
 * Hashes an element. The lowest bits select the register, and the rank is the number of zero bits that follow
 * them, plus one.
 */
function observe(element: Buffer): Observation {
  const hash = murmur64(element, SEED_HIGH, SEED_LOW);
  const index = hash.low & (REGISTERS - 1);
  const low = (hash.low >>> INDEX_BITS) | (hash.high << (32 - INDEX_BITS));
  const high = (hash.high >>> INDEX_BITS) | (1 << (RANK_BITS - 32));
  return { index, rank: 1 + (low === 0 ? 32 + trailingZeros(high) : trailingZeros(low)) };
}

function trailingZeros(bits: number): number {
  return 31 - Math.clz32(bits & -bits);
}

/** The seed that Redis uses. */
const [SEED_HIGH, SEED_LOW] = [0, 0xadc83b19];

/** Returns the cardinality that Redis cached in the header, or undefined if it is stale. */
export function cachedCardinality(bytes: Buffer): number | undefined {
  return bytes[HEADER_BYTES - 1]! >= STALE ? undefined : Number(bytes.readBigUInt64LE(HEADER_BYTES - 8));
}

/** The number of values that a six-bit register can hold. */
const REGISTER_VALUES = 64;

export function cardinality(registers: Registers): number {
  const counts = new Uint32Array(REGISTER_VALUES);
  // With few elements nearly all registers are zero, so they are checked four at a time.
  const packedWords = new Uint32Array(registers.buffer, registers.byteOffset, REGISTERS / 4);
  for (let at = 0; at < packedWords.length; at++) {
    const packedRegisters = packedWords[at]!;
    if (packedRegisters === 0) counts[0]! += 4;
    else for (let shift = 0; shift < 32; shift += 8) counts[(packedRegisters >>> shift) & 255]!++;
  }
  return estimateCardinality(counts, REGISTERS, RANK_BITS);
}

/**
 * Returns the cardinality of one sketch, or undefined if it is corrupt. A sparse sketch is counted directly
 * from its runs.
 */
export function sketchCardinality(bytes: Buffer): number | undefined {
  if (isDense(bytes)) return cardinality(decodeRegisters(bytes)!);
  const counts = new Uint32Array(REGISTER_VALUES);
  const runs = new RunIterator(bytes);
  while (runs.next()) counts[runs.value]! += runs.to - runs.from;
  return runs.to === REGISTERS ? estimateCardinality(counts, REGISTERS, RANK_BITS) : undefined;
}
