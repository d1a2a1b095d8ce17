/**
 * Wraps JavaScript functions as WebAssembly functions, so that Lua can call them. A function table can only hold
 * WebAssembly functions, so each kind of wrapper is a minimal module that imports what it calls.
 */

import { Instance, Module, type WasmModule } from '../../util/web-assembly.js';
import type { LuaExports, LuaState } from './lua-exports.js';
import { I32, OP, signed, unsigned, VOID } from './wasm-rewriter.js';

/** A function that Lua can call. It returns the number of results that it pushed. */
export type HostFunction = ((state: LuaState) => number) & { readonly protectedCall?: ProtectedCall };

/** The two halves of a host function that calls Lua code with `lua_pcall`, and keeps all of its results. */
export interface ProtectedCall {
  /** Arranges the function and its arguments on the stack, and returns the number of arguments. */
  before(state: LuaState): number;
  /** Returns the number of results of the host function. */
  after(state: LuaState, status: number): number;
}

/** The result with which a host function asks `toWaitingFunction` to wait. */
export const WAIT = -1;
export const ALL_RESULTS = -1;

const STATE = [OP.localGet, 0];
const RESULT = 1;

export function toWasmFunctions(functions: readonly HostFunction[]): readonly unknown[] {
  const module = assemble(functions.map(() => 1));
  const { exports } = new Instance(module, { f: { ...functions } as Record<number, unknown> });
  return functions.map((_, at) => exports[at]);
}

let waitingModule: WasmModule | undefined;

/** Returns a function that calls `wait` and starts over for as long as `hostFunction` returns `WAIT`. */
export function toWaitingFunction(hostFunction: HostFunction, wait: unknown): unknown {
  const mustWait = [...STATE, OP.call, 0, OP.localTee, RESULT, OP.i32Const, ...signed(WAIT), OP.i32Equal];
  const waitAndRepeat = [OP.if, VOID, OP.call, 1, OP.drop, OP.br, 1, OP.end];
  waitingModule ??= assemble(
    [1, 0],
    [OP.loop, VOID, ...mustWait, ...waitAndRepeat, OP.end, OP.localGet, RESULT],
  );
  return new Instance(waitingModule, { f: { 0: hostFunction, 1: wait } }).exports[2];
}

let protectedModule: WasmModule | undefined;

/** Returns a function that makes the protected call with no JavaScript frame on the stack. */
export function toProtectedFunction({ before, after }: ProtectedCall, lua: LuaExports): unknown {
  const args = [...STATE, ...STATE, OP.call, 0, OP.i32Const, ...signed(ALL_RESULTS), OP.i32Const, 0];
  protectedModule ??= assemble([1, 4, 2], [...STATE, ...args, OP.call, 1, OP.call, 2]);
  return new Instance(protectedModule, { f: { 0: before, 1: lua.lua_pcall, 2: after } }).exports[3];
}

const PARAMETERS_MAX = 4;

/**
 * Builds a module that imports functions with the given numbers of parameters. `code` is the body of one more function,
 * which has one parameter and one local variable. All values are 32-bit integers, and every function returns one. Functions
 * are imported and exported under their indexes.
 */
function assemble(imports: readonly number[], code: readonly number[] = [OP.unreachable]): WasmModule {
  const sized = (content: readonly number[]): number[] => [...unsigned(content.length), ...content];
  const section = (id: number, items: readonly (readonly number[])[]): number[] => [
    id,
    ...sized([...unsigned(items.length), ...items.flat()]),
  ];
  const name = (at: number): number[] => sized([...Buffer.from(String(at))]);
  // The index of a type is its number of parameters.
  const types = Array.from({ length: PARAMETERS_MAX + 1 }, (_, count) => [
    0x60,
    ...sized(new Array<number>(count).fill(I32)),
    ...sized([I32]),
  ]);
  const imported = imports.map((parameters, at) => [1, 0x66, ...name(at), 0, parameters]);
  const exported = Array.from({ length: imports.length + 1 }, (_, at) => [...name(at), 0, ...unsigned(at)]);
  return new Module(
    Uint8Array.from([
      ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
      ...section(1, types),
      ...section(2, imported),
      ...section(3, [[1]]),
      ...section(7, exported),
      ...section(10, [sized([1, 1, I32, ...code, OP.end])]),
    ]),
  );
}
