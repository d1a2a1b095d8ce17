/** A WebAssembly SIMD function that computes the inner products of a 16-bit query with rows of 8-bit integers. */
import { Instance, Module, type WasmMemory, type WasmModule } from '../../util/web-assembly.js';

/** The number of elements that one iteration multiplies. The length of a row must be a multiple of it. */
export const ELEMENTS_PER_STEP = 16;

export interface Kernel {
  readonly memory: WasmMemory;
  /**
   * Stores one 32-bit product at `out` for each of the `count` rows that start at `row` and are `stride` bytes
   * apart. `query`, `row` and `out` are addresses in `memory`. `count` must not be 0.
   */
  dot(query: number, length: number, row: number, stride: number, count: number, out: number): void;
}

/** Instructions, or other bytes of a module. All immediates in this file are below 64, so each takes one byte. */
type Code = readonly number[];

const [I32, V128] = [0x7f, 0x7b];
/** The parameters of `dot`, and then its local variables. */
const [QUERY, LENGTH, ROW, STRIDE, COUNT, OUT, AT, QUERY_AT, ROW_AT, SUMS] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];

const get = (local: number): Code => [0x20, local];
const set = (local: number, value: Code): Code => [...value, 0x21, local];
const constant = (value: number): Code => [0x41, value];
const add = (a: Code, b: Code): Code => [...a, ...b, 0x6a];
const subtract = (a: Code, b: Code): Code => [...a, ...b, 0x6b];
const increase = (local: number, amount: Code): Code => set(local, add(get(local), amount));
const store = (address: Code, value: Code): Code => [...address, ...value, 0x36, 2, 0];
/** Runs the body, and repeats it until the condition is 0. */
const doWhile = (body: readonly Code[], condition: Code): Code =>
  [[0x03, 0x40], body.flat(), condition, [0x0d, 0, 0x0b]].flat();

const v128Load = (address: Code, offset: number): Code => [...address, 0xfd, 0x00, 0, offset];
const v128Load8x8Signed = (address: Code, offset: number): Code => [...address, 0xfd, 0x01, 0, offset];
const i32x4Splat = (value: Code): Code => [...value, 0xfd, 0x11];
const i32x4Lane = (vector: Code, lane: number): Code => [...vector, 0xfd, 0x1b, lane];
const i32x4Add = (a: Code, b: Code): Code => [...a, ...b, 0xfd, 0xae, 0x01];
const i32x4DotI16x8 = (a: Code, b: Code): Code => [...a, ...b, 0xfd, 0xba, 0x01];

function assembleDot(): Code {
  const multiplyEight = (first: number): Code =>
    i32x4DotI16x8(v128Load(get(QUERY_AT), 2 * first), v128Load8x8Signed(get(ROW_AT), first));
  const step = [
    set(SUMS, i32x4Add(get(SUMS), i32x4Add(multiplyEight(0), multiplyEight(8)))),
    increase(QUERY_AT, constant(2 * ELEMENTS_PER_STEP)),
    increase(ROW_AT, constant(ELEMENTS_PER_STEP)),
    increase(AT, constant(ELEMENTS_PER_STEP)),
  ];
  const row = [
    set(SUMS, i32x4Splat(constant(0))),
    set(QUERY_AT, get(QUERY)),
    set(ROW_AT, get(ROW)),
    set(AT, constant(0)),
    doWhile(step, subtract(get(LENGTH), get(AT))),
    store(get(OUT), [0, 1, 2, 3].map((lane) => i32x4Lane(get(SUMS), lane)).reduce(add)),
    increase(OUT, constant(4)),
    increase(ROW, get(STRIDE)),
    set(COUNT, subtract(get(COUNT), constant(1))),
  ];
  const locals = [2, 3, I32, 1, V128];
  return [...locals, ...doWhile(row, get(COUNT)), 0x0b];
}

/** Prefixes fewer than 16,384 bytes with their length, in LEB128. */
const sized = (bytes: Code): Code => [(bytes.length & 0x7f) | 0x80, bytes.length >>> 7, ...bytes];
const name = (text: string): Code => sized([...Buffer.from(text)]);

function assembleModule(): Uint8Array {
  const header = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
  const types = [1, ...sized([1, 0x60, 6, I32, I32, I32, I32, I32, I32, 0])];
  const functions = [3, ...sized([1, 0])];
  const memories = [5, ...sized([1, 0, 0])];
  const exported = [7, ...sized([2, ...name('dot'), 0, 0, ...name('memory'), 2, 0])];
  const code = [10, ...sized([1, ...sized(assembleDot())])];
  return Uint8Array.from([header, types, functions, memories, exported, code].flat());
}

let compiled: WasmModule | undefined;

/** Returns an instance with its own memory, which is initially empty. */
export function createKernel(): Kernel {
  compiled ??= new Module(assembleModule());
  return new Instance(compiled, {}).exports as unknown as Kernel;
}
