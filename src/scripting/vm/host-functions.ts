/** Wraps JavaScript functions as WebAssembly functions, so that Lua can call them. */

import { Instance, Module } from '../../util/web-assembly.js';
import type { LuaState } from './lua-exports.js';

/** A function that Lua can call. It returns the number of results that it pushed. */
export type HostFunction = (state: LuaState) => number;

/**
 * Returns WebAssembly wrappers for the functions. A function table can only hold WebAssembly functions, so
 * this builds a minimal module that imports the functions and exports them again.
 */
export function toWasmFunctions(functions: readonly HostFunction[]): readonly unknown[] {
  const count = functions.length;
  const vector = (items: readonly (readonly number[])[]): number[] => [
    ...encodeLeb128(items.length),
    ...items.flat(),
  ];
  const section = (id: number, content: readonly number[]): number[] => [
    id,
    ...encodeLeb128(content.length),
    ...content,
  ];
  const name = (at: number): number[] => [...encodeLeb128(String(at).length), ...Buffer.from(String(at))];
  const indexes = Array.from({ length: count }, (_, at) => at);
  const bytes = [
    ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    // The type section has a single signature: (i32) -> i32.
    ...section(1, vector([[0x60, 1, 0x7f, 1, 0x7f]])),
    ...section(2, vector(indexes.map((at) => [1, 0x66, ...name(at), 0, 0]))),
    ...section(7, vector(indexes.map((at) => [...name(at), 0, ...encodeLeb128(at)]))),
  ];
  const imports = Object.fromEntries(functions.map((hostFunction, at) => [at, hostFunction]));
  const { exports } = new Instance(new Module(Uint8Array.from(bytes)), { f: imports });
  return indexes.map((at) => exports[at]!);
}

function encodeLeb128(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...encodeLeb128(value >>> 7)];
}
