/**
 * A Lua 5.1 VM that runs in its own WebAssembly memory, and the host's interface to it: registering functions
 * that Lua can call, and passing strings in and out.
 *
 * All calls are synchronous, unless the VM has a `Suspender`. Lua errors are thrown as `LONG_JUMP`, which the innermost protected call
 * catches. Any other exception from a host function unwinds all Lua frames, including `pcall` and coroutines,
 * and surfaces at the call that entered the VM. The VM is then unusable until its memory is reset
 * (`scripting/vm/memory-image.ts`).
 *
 * Lua strings are byte strings. When they are represented as JavaScript strings, each character is one byte.
 */
import { InvariantError, invariant } from '../../util/assert.js';
import { Instance, Module, type WasmModule } from '../../util/web-assembly.js';
import { type HostFunction, toWasmFunctions } from './host-functions.js';
import { CHECK_STEPS, ScriptLimit } from './limits.js';
import {
  HEAP_END_AT,
  LENGTH_BEFORE_TEXT,
  MESSAGE_AT,
  READ_ONLY,
  READ_ONLY_MESSAGE,
  STACK_BASE_OFFSET,
  STRING_HEADER_BYTES,
  TABLE_FLAGS_OFFSET,
  TABLE_KIND_BITS,
  VALUE_BYTES,
  VALUE_TYPE_OFFSET,
} from './lua-build.js';
import type { LuaExports, LuaState } from './lua-exports.js';
import type { Suspender } from './suspender.js';

export type { HostFunction, LuaState };

export const TYPE = {
  none: -1,
  nil: 0,
  boolean: 1,
  light: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const;
export const GLOBALS = -10002;
export const REGISTRY = -10000;

/** The exception that emulates `longjmp` for Lua errors. */
const LONG_JUMP = Symbol('a Lua error');
const PAGE_BYTES = 65_536;
const GROW_BYTES_MIN = 1_048_576;
const SCRATCH_BYTES = 65_536;
/** Up to this size, a JavaScript loop copies faster than a native call. */
const LOOP_COPY_BYTES_MAX = 32;
/** The address of the buffer for C strings, between the read-only error message and the static data. */
const C_STRING_AT = 128;
const C_STRING_BYTES_MAX = 1024 - C_STRING_AT - 1;

export class LuaVm {
  readonly lua: LuaExports;
  readonly main: LuaState;
  private readonly firstFunction: number;
  /**
   * Steps that have not been deducted from the budget yet. They are batched because updating a WebAssembly
   * global costs more than most of the work being charged.
   */
  private pendingSteps = 0;
  private readonly pendingStepsMax: number;
  /** The budget most recently set by `setBudget`. */
  private budget = 0;
  /** A view of the VM's entire memory. It is replaced whenever the memory grows. */
  memory!: Buffer;
  memoryWords!: Uint32Array;
  /** The address range of the scratch buffer through which strings are passed to Lua. */
  readonly scratch: { readonly from: number; readonly to: number };

  /** `pushFunction` refers to the host functions by their index in `functions`. */
  constructor(
    module: WasmModule,
    private readonly functions: readonly HostFunction[],
    private readonly bytesMax: number,
    /** Required for the suspendable build, and only for it. */
    readonly suspender?: Suspender,
  ) {
    this.pendingStepsMax = suspender === undefined ? PENDING_STEPS_MAX : CHECK_STEPS;
    const { exports } = new Instance(module, this.imports(module));
    // Unlike the export objects of different instances, their copies have the same shape.
    this.lua = { ...exports } as unknown as LuaExports;
    this.refreshViews();
    this.lua.fuel.value = STARTUP_FUEL;
    this.lua.emscripten_stack_init();
    this.lua.__wasm_call_ctors();
    this.memory.write(`${READ_ONLY_MESSAGE}\0`, MESSAGE_AT, 'latin1');
    this.firstFunction = this.installHostFunctions();
    this.main = this.lua.luaL_newstate();
    const from = this.lua.malloc(SCRATCH_BYTES);
    this.scratch = { from, to: from + SCRATCH_BYTES };
  }

  /** The end of the memory in use. The contents above this address are undefined. */
  get heapEnd(): number {
    return this.memoryWords[HEAP_END_AT >> 2]!;
  }

  /** Sets the instruction budget, in steps. */
  setBudget(steps: number): void {
    this.lua.fuel.value = steps;
    this.budget = steps;
    this.pendingSteps = 0;
    this.suspender?.reset();
  }

  /** Sets the number of steps that remain, without changing `stepsTaken`. */
  setFuel(steps: number): void {
    const { fuel } = this.lua;
    this.budget += steps - fuel.value;
    fuel.value = steps;
  }

  /** The number of steps used since `setBudget`. */
  get stepsTaken(): number {
    return this.budget - this.lua.fuel.value + this.pendingSteps;
  }

  /**
   * Charges work done outside Lua to the instruction budget. One step corresponds to about one or two
   * nanoseconds.
   */
  charge(steps: number): void {
    this.pendingSteps += steps;
    if (this.pendingSteps >= this.pendingStepsMax) this.deductPendingSteps();
  }

  private deductPendingSteps(): void {
    const { pendingSteps, suspender } = this;
    this.pendingSteps = 0;
    if (suspender !== undefined) {
      this.budget += pendingSteps;
      return suspender.charge(pendingSteps);
    }
    const { fuel } = this.lua;
    fuel.value -= Math.min(Math.ceil(pendingSteps), fuel.value + 1);
    if (fuel.value < 0) throw new ScriptLimit('steps');
  }

  /** Loads one of Lua's standard libraries into the globals. */
  openLibrary(library: 'base' | 'table' | 'string' | 'math' | 'debug'): void {
    const { lua, main } = this;
    const table = lua.__indirect_function_table;
    const at = table.grow(1);
    table.set(at, lua[`luaopen_${library}`]);
    lua.lua_pushcclosure(main, at, 0);
    this.pushText(main, library === 'base' ? '' : library);
    lua.lua_call(main, 1, 0);
  }

  /**
   * Compiles source code and pushes the resulting function. If the returned status is not 0, pushes the error
   * message instead.
   */
  load(state: LuaState, text: string | Buffer, name: string): number {
    const at = this.lua.malloc(text.length + 1);
    if (typeof text === 'string') this.memory.write(text, at, 'latin1');
    else this.memory.set(text, at);
    const status = this.lua.luaL_loadbuffer(state, at, text.length, this.cString(name));
    this.lua.free(at);
    return status;
  }

  // --- Passing values to Lua ---

  pushText(state: LuaState, text: string): void {
    const { length } = text;
    const at = this.allocateTemporary(length);
    this.writeText(text, at);
    this.pushWritten(state, at, length);
  }

  pushBytes(state: LuaState, bytes: Uint8Array): void {
    const at = this.allocateTemporary(bytes.length);
    const { memory } = this;
    if (bytes.length > LOOP_COPY_BYTES_MAX) memory.set(bytes, at);
    else for (let i = 0; i < bytes.length; i++) memory[at + i] = bytes[i]!;
    this.pushWritten(state, at, bytes.length);
  }

  /** Pushes the host function with the given index. */
  pushFunction(state: LuaState, number: number, upvalues = 0): void {
    this.lua.lua_pushcclosure(state, this.firstFunction + number, upvalues);
  }

  /** Writes a NUL-terminated string and returns its address, which is valid until the next call. */
  cString(text: string): number {
    invariant(text.length <= C_STRING_BYTES_MAX, 'string is too long for the C string buffer of the Lua VM', {
      text,
    });
    this.writeText(text, C_STRING_AT);
    this.memory[C_STRING_AT + text.length] = 0;
    return C_STRING_AT;
  }

  /** Sets a field of the table at `index` to the value on top of the stack, and pops it. */
  setField(state: LuaState, index: number, name: string): void {
    this.lua.lua_setfield(state, index, this.cString(name));
  }

  private writeText(text: string, at: number): void {
    const { memory } = this;
    if (text.length > LOOP_COPY_BYTES_MAX) memory.write(text, at, 'latin1');
    else for (let i = 0; i < text.length; i++) memory[at + i] = text.charCodeAt(i);
  }

  private allocateTemporary(length: number): number {
    return length <= SCRATCH_BYTES ? this.scratch.from : this.lua.malloc(length);
  }

  private pushWritten(state: LuaState, at: number, length: number): void {
    this.lua.lua_pushlstring(state, at, length);
    if (at !== this.scratch.from) this.lua.free(at);
  }

  // --- Reading values from Lua ---

  /**
   * Returns the address of the characters of the string at `index`, or 0 if the value is neither a string nor
   * a number. A number is converted to a string in place.
   */
  textAt(state: LuaState, index: number): number {
    return this.lua.lua_tolstring(state, index, 0);
  }

  lengthOf(textAt: number): number {
    return this.memoryWords[(textAt - LENGTH_BEFORE_TEXT) >> 2]!;
  }

  text(state: LuaState, index: number): string | undefined {
    const at = this.textAt(state, index);
    return at === 0 ? undefined : this.memory.toString('latin1', at, at + this.lengthOf(at));
  }

  /** Returns a copy of the string at `index`. The copy remains valid after the run. */
  bytes(state: LuaState, index: number): Buffer | undefined {
    const at = this.textAt(state, index);
    return at === 0 ? undefined : this.copyText(at);
  }

  /**
   * Like `bytes`, for a positive index within the stack, but returns undefined for a number. It reads the stack directly,
   * which saves two calls into the VM.
   */
  stringArgument(state: LuaState, index: number): Buffer | undefined {
    const { memoryWords } = this;
    const value = memoryWords[(state + STACK_BASE_OFFSET) >> 2]! + (index - 1) * VALUE_BYTES;
    const isString = memoryWords[(value + VALUE_TYPE_OFFSET) >> 2] === TYPE.string;
    return isString ? this.copyText(memoryWords[value >> 2]! + STRING_HEADER_BYTES) : undefined;
  }

  private copyText(at: number): Buffer {
    const length = this.lengthOf(at);
    const copy = Buffer.allocUnsafe(length);
    const { memory } = this;
    if (length > LOOP_COPY_BYTES_MAX) memory.copy(copy, 0, at, at + length);
    else for (let i = 0; i < length; i++) copy[i] = memory[at + i]!;
    return copy;
  }

  // --- Errors and read-only tables ---

  /** Raises a Lua error, prefixed with the current source location. */
  fail(state: LuaState, message: string): never {
    this.lua.luaL_where(state, 1);
    this.pushText(state, message);
    this.lua.lua_concat(state, 2);
    return this.raise(state);
  }

  /** Raises the Lua error `bad argument #n to 'name' (message)`. */
  argumentError(state: LuaState, index: number, message: string): never {
    this.lua.luaL_argerror(state, index, this.cString(message));
    return unreachable();
  }

  /** Raises the value on top of the stack as an error. */
  raise(state: LuaState): never {
    this.lua.lua_error(state);
    return unreachable();
  }

  isReadOnly(state: LuaState, index: number): boolean {
    return (this.memory[this.flagsAt(state, index)]! & TABLE_KIND_BITS) === READ_ONLY;
  }

  setReadOnly(state: LuaState, index: number, isReadOnly: boolean): void {
    const at = this.flagsAt(state, index);
    this.memory[at] = (this.memory[at]! & ~TABLE_KIND_BITS) | (isReadOnly ? READ_ONLY : 0);
  }

  private flagsAt(state: LuaState, index: number): number {
    return this.lua.lua_topointer(state, index) + TABLE_FLAGS_OFFSET;
  }

  // --- Imports of the WebAssembly module ---

  private refreshViews(): void {
    const { buffer } = this.lua.memory;
    this.memory = Buffer.from(buffer);
    this.memoryWords = new Uint32Array(buffer);
  }

  private imports(module: WasmModule): Record<string, Record<string, unknown>> {
    const implementations: Record<string, (...args: number[]) => unknown> = {
      invoke_vii: (call, state, argument) => this.protectedCall(call!, state!, argument!),
      _emscripten_throw_longjmp: () => {
        if (this.suspender !== undefined) this.lua.isJumping.value = 1;
        throw LONG_JUMP;
      },
      emscripten_resize_heap: (bytes) => this.grow(bytes! >>> 0),
      emscripten_memcpy_js: (to, from, length) => {
        this.charge(length! / BYTES_PER_STEP);
        this.memory.copyWithin(to!, from!, from! + length!);
      },
      environ_sizes_get: (count, bytes) => {
        this.memoryWords[count! >> 2] = 0;
        this.memoryWords[bytes! >> 2] = 0;
        return 0;
      },
      environ_get: () => 0,
    };
    Object.assign(implementations, this.suspender?.imports);
    const imports: Record<string, Record<string, unknown>> = {};
    for (const { module: from, name } of Module.imports(module)) {
      imports[from] ??= {};
      imports[from][name] =
        implementations[name] ??
        (() => invariant(false, 'the Lua VM called an unsupported import', { name }));
    }
    return imports;
  }

  /** Emulates Lua's `setjmp`. Catches only Lua errors. */
  private protectedCall(call: number, state: LuaState, argument: number): void {
    const { lua } = this;
    const stack = lua.stackSave();
    const depth = lua.depth.value;
    try {
      lua.__indirect_function_table.get(call)(state, argument);
    } catch (thrown) {
      if (thrown !== LONG_JUMP) throw thrown;
      lua.stackRestore(stack);
      lua.depth.value = depth;
      lua.setThrew(1, 0);
    }
  }

  /**
   * Grows the memory to at least `bytes`. The limit applies to the requested size and not to the allocated
   * size, so a script fails at the same step on every node.
   */
  grow(bytes: number): number {
    if (bytes > this.bytesMax) throw new ScriptLimit('memory');
    const { memory } = this.lua;
    const wanted = Math.min(this.bytesMax, Math.max(bytes, memory.buffer.byteLength + GROW_BYTES_MIN));
    const pages = Math.ceil((wanted - memory.buffer.byteLength) / PAGE_BYTES);
    orFatal('failed to allocate memory for a replicated script', () => memory.grow(pages));
    this.refreshViews();
    return 1;
  }

  private installHostFunctions(): number {
    const table = this.lua.__indirect_function_table;
    const first = table.grow(this.functions.length);
    const wrappers = this.suspender?.attach(this, this.functions) ?? toWasmFunctions(this.functions);
    wrappers.forEach((wrapper, at) => {
      table.set(first + at, wrapper);
    });
    return first;
  }
}

/**
 * Runs `action`, and turns any exception into a fatal `InvariantError`. A failure on this replica alone must
 * not become a script error, or the replicas would diverge.
 */
export function orFatal<Result>(description: string, action: () => Result): Result {
  try {
    return action();
  } catch (thrown) {
    throw thrown instanceof InvariantError ? thrown : new InvariantError(`${description}: ${thrown}`);
  }
}

const PENDING_STEPS_MAX = 100_000;
const STARTUP_FUEL = 2_000_000_000;
/** The number of bytes that can be copied for the cost of one step. */
const BYTES_PER_STEP = 32;

function unreachable(): never {
  return invariant(false, 'a call that raises a Lua error returned') as never;
}
