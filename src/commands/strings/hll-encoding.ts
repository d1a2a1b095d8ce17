/**
 * HyperLogLogs in the bytes of Redis, so that GET and SET carry them between the two.
 *
 *   "HYLL" | u8 encoding (0 dense, 1 sparse) | 3 zeros | u64 cardinality, little-endian, its highest bit set where it is out of date | registers
 *
 * There are 16,384 registers of 0 to 51. Dense, each takes six bits, the lowest first. Sparse, they are runs:
 *   00nnnnnn            n + 1 zeros
 *   01nnnnnn nnnnnnnn   n + 1 zeros
 *   1vvvvvnn            n + 1 times the value v + 1
 * Sparse ones become dense where a value is above 32 or the string grows beyond `SPARSE_BYTES_MAX`, and stay so.
 */

import { murmur64 } from '../util/murmur.js';
import { estimateCardinality } from './hll-estimate.js';

const MAGIC = Buffer.from('HYLL');
const HEADER_BYTES = 16;
const REGISTERS = 16_384;
const INDEX_BITS = 14;
/** What is left of a hash once its index is taken. */
const RANK_BITS = 64 - INDEX_BITS;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8;
const SPARSE_BYTES_MAX = 3000;
const SPARSE_VALUE_MAX = 32;
const LONG_RUN_MIN = 65;
const STALE = 0x80;
/** With more elements than this all registers are unpacked once. */
const IN_PLACE_ELEMENTS_MAX = 8;

export type Registers = Uint8Array;

export function emptyRegisters(): Registers {
  return new Uint8Array(REGISTERS);
}

/** Whether the string may be a HyperLogLog; a sparse one may still turn out damaged. */
export function isSketch(bytes: Buffer): boolean {
  if (bytes.length < HEADER_BYTES || !bytes.subarray(0, 4).equals(MAGIC)) return false;
  return isDense(bytes) ? bytes.length === DENSE_BYTES : bytes[4] === 1;
}

export function isDense(bytes: Buffer): boolean {
  return bytes[4] === 0;
}

/** undefined where the runs don't make up all registers. */
export function decodeRegisters(bytes: Buffer): Registers | undefined {
  const registers = emptyRegisters();
  return mergeRegisters(registers, bytes) ? registers : undefined;
}

/** Raises each register to that of the sketch; false where it is damaged. */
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

/** Goes over the runs of a sparse one. */
export class RunIterator {
  /** The run's bytes, ... */
  at = HEADER_BYTES;
  end = HEADER_BYTES;
  /** ... the registers that it stands for, and what they hold. */
  from = 0;
  to = 0;
  value = -1;

  constructor(private readonly bytes: Buffer) {}

  /** False behind the last one, where `end` and `to` stay as they are. */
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

  /** To the first run of another value, or behind the last one; tells where that is. */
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

/** Dense where it has to be, or already was. */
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

/** Without a cardinality: nobody has asked yet. */
function createHeader(encoding: 0 | 1): Buffer {
  const bytes = Buffer.alloc(HEADER_BYTES);
  MAGIC.copy(bytes);
  bytes[4] = encoding;
  bytes[HEADER_BYTES - 1] = STALE;
  return bytes;
}

/** undefined where they are too many, or a value is too large. */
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

/** So many registers of one value; maybe none. */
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

/** What an element does: raises one register. */
export interface Observation {
  readonly index: number;
  readonly rank: number;
}

/** The sketch with these elements seen; the very same bytes where nothing is new, undefined where it is damaged. */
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

/** undefined where it can't stay sparse, or is damaged. */
function updateSparse(bytes: Buffer, observations: readonly Observation[]): Buffer | undefined {
  let changed: Buffer | undefined = bytes;
  for (const observation of observations) {
    if (changed === undefined || observation.rank > SPARSE_VALUE_MAX) return undefined;
    changed = updateSparseRegister(changed, observation);
  }
  return changed === undefined || changed.length > SPARSE_BYTES_MAX ? undefined : changed;
}

/**
 * Only the runs around the register are written anew: those of its old value, and of its new one where that stands before or behind them, so
 * that the bytes are the same as if all had been.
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

/** Only the registers that are raised are touched. */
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

/** The register that the lowest bits of the hash name, and how many zeros follow them, plus one. */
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

/** Redis' own. */
const [SEED_HIGH, SEED_LOW] = [0, 0xadc83b19];

/** What Redis has computed already, where nothing was added since. */
export function cachedCardinality(bytes: Buffer): number | undefined {
  return bytes[HEADER_BYTES - 1]! >= STALE ? undefined : Number(bytes.readBigUInt64LE(HEADER_BYTES - 8));
}

/** What six bits hold. */
const REGISTER_VALUES = 64;

export function cardinality(registers: Registers): number {
  const counts = new Uint32Array(REGISTER_VALUES);
  // With few elements nearly all registers are zeros: they are looked at four at a time.
  const packedWords = new Uint32Array(registers.buffer, registers.byteOffset, REGISTERS / 4);
  for (let at = 0; at < packedWords.length; at++) {
    const packedRegisters = packedWords[at]!;
    if (packedRegisters === 0) counts[0]! += 4;
    else for (let shift = 0; shift < 32; shift += 8) counts[(packedRegisters >>> shift) & 255]!++;
  }
  return estimateCardinality(counts, REGISTERS, RANK_BITS);
}

/** The cardinality of one sketch, whose runs say how many registers have a value; undefined where it is damaged. */
export function sketchCardinality(bytes: Buffer): number | undefined {
  if (isDense(bytes)) return cardinality(decodeRegisters(bytes)!);
  const counts = new Uint32Array(REGISTER_VALUES);
  const runs = new RunIterator(bytes);
  while (runs.next()) counts[runs.value]! += runs.to - runs.from;
  return runs.to === REGISTERS ? estimateCardinality(counts, REGISTERS, RANK_BITS) : undefined;
}
