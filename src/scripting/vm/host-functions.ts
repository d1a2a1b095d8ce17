/** Makes JavaScript functions callable from Lua. */
import type { LuaState } from './lua-exports.js';
import { Instance, Module } from './web-assembly.js';

/** Returns how many results it has pushed. */
export type HostFunction = (state: LuaState) => number;

/** A module can only call functions of another module: this one passes on what it imports. */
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
    // One type: a number for a number.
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
