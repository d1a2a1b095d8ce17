/**
 * Patches the WebAssembly build of Lua 5.1 before it is compiled, to make scripts deterministic and
 * compatible with Redis.
 *
 * The build comes from one specific release of a package (docs/internals/decisions.md) and is verified by its digest,
 * because the function indexes below are specific to it. The patches are:
 *
 * - Instruction budget: every loop iteration and every call of the pattern matcher decrements the global
 *   `fuel` by one step, and the VM traps when it runs out. No script, pattern or sort can run forever, and
 *   all replicas stop at the same step.
 * - Recursion limit: the pattern matcher recurses as deeply as the pattern requires. The global `depth` traps
 *   before the native stack, whose size depends on the machine, overflows.
 * - Read-only tables, as in Redis's own Lua: two unused bits in a table's flags mark it as read-only, which
 *   rejects all writes, including raw ones.
 * - 64-bit integers: `long` has 32 bits in this build. Conversions to integer saturate instead of yielding
 *   the minimum value (`s:sub(1, 1e10)`), and hexadecimal numbers are parsed with 64 bits.
 * - Canonical NaN: the sign of a NaN depends on the CPU, so it is always printed as on x86-64.
 * - No bytecode: `loadstring` accepts only source code.
 *
 * The *suspendable build* differs in two ways (`scripting/vm/suspender.ts`). It asks the host for more fuel instead of
 * trapping, and it catches Lua errors in WebAssembly, so that a protected call leaves no JavaScript frame on the stack.
 * Both builds have the same memory layout, so either can restore the other's images.
 */
import {
  CATCH_ALL_REF,
  EXCEPTION_REF,
  F64,
  globalCount,
  I32,
  type Instruction,
  OP,
  rewriteModule,
  signed,
  unsigned,
  VOID,
} from './wasm-rewriter.js';

/** The SHA-1 of the unpatched WebAssembly file. */
export const LUA_WASM_SHA1 = 'bbe5457fd6b5bcbf0da875655dc24126fd398391';

/** Indexes of the functions in the module that are patched or called by a patch. */
const FUNCTION_INDEX = {
  invoke: 1,
  wait: 4,
  refuel: 5,
  type: 38,
  toPointer: 55,
  setMetatable: 78,
  toNumberOf: 160,
  runError: 228,
  parseChunk: 243,
  printDouble: 529,
  numberOfText: 347,
  match: 402,
  setInTable: 418,
  setAtIndex: 419,
  textToLong: 517,
} as const;
/** The type of the functions that `invoke` calls: two parameters and no result. */
const INVOKED_TYPE_INDEX = 3;

/** The suspendable build reuses two imports that only Lua's `os` library calls, which is never loaded. */
export const WAIT_IMPORT = 'emscripten_date_now';
export const REFUEL_IMPORT = '_emscripten_get_now_is_monotonic';

/**
 * The offset of a table's flags byte, whose low bits cache which metamethods are absent. Lua sets all bits in
 * a new table and clears them all when the table changes, so a different pattern in the top two bits can mark
 * a table as read-only.
 */
export const TABLE_FLAGS_OFFSET = 6;
export const TABLE_KIND_BITS = 0xc0;
export const READ_ONLY = 0x80;
/**
 * The address of `READ_ONLY_MESSAGE`. Static data starts at address 1024, so the memory below it is unused.
 */
export const MESSAGE_AT = 16;
export const READ_ONLY_MESSAGE = 'Attempt to modify a readonly table';
/** The address of the variable that holds the end of the heap. */
export const HEAP_END_AT = 26556;
/** A string's length is stored this many bytes before its first character. */
export const LENGTH_BEFORE_TEXT = 4;
export const STRING_HEADER_BYTES = 16;
/** The offset in a `lua_State` of the pointer to the running function's first argument. */
export const STACK_BASE_OFFSET = 12;
/** A value on the stack starts with its number or pointer. */
export const VALUE_BYTES = 16;
export const VALUE_TYPE_OFFSET = 8;

const MATCH_DEPTH_MAX = 1000;
const TABLE_TYPE = 5;
const NO_CODE: readonly number[] = [];
const EDITED_OPCODES = [
  OP.loop,
  OP.return,
  OP.truncate,
  OP.i32Const,
  OP.i64Const,
  OP.f64Const,
  OP.f64OfU32,
  OP.wrap,
];
const REFUEL = [OP.call, FUNCTION_INDEX.refuel, OP.if, VOID, OP.call, FUNCTION_INDEX.wait, OP.drop, OP.end];

export function patchLuaWasm(module: Uint8Array, isSuspendable: boolean): Uint8Array {
  const first = globalCount(module);
  const [fuel, depth, wideResult] = [first, first + 1, first + 2];
  const step = consumeFuel(fuel, isSuspendable ? REFUEL : [OP.unreachable]);
  const invoke = invokeInline(depth, first + 3);
  return rewriteModule(module, {
    globals: [
      { name: 'fuel', type: I32 },
      { name: 'depth', type: I32 },
      { name: 'wide', type: F64 },
      ...['isJumping', 'invoked', 'invokedState', 'invokedArgument'].map(
        (name) => ({ name, type: I32 }) as const,
      ),
    ],
    opcodes: [...EDITED_OPCODES, ...(isSuspendable ? [OP.call] : [])],
    edit(index) {
      const functionEdit = instructionEditFor(index, wideResult);
      const isMatch = index === FUNCTION_INDEX.match;
      return {
        entry: isMatch ? [...step, ...enterRecursion(depth)] : prologueFor(index),
        exit: isMatch ? [OP.end, ...changeGlobal(depth, OP.i32Subtract)] : NO_CODE,
        instruction(instruction) {
          if (instruction.opcode === OP.loop) return [...instruction.bytes, ...step];
          if (instruction.opcode === OP.call)
            return instruction.bytes[1] === FUNCTION_INDEX.invoke ? invoke : undefined;
          if (isMatch && instruction.opcode === OP.return) return [OP.br, ...unsigned(instruction.depth)];
          return saturateConversion(instruction) ?? functionEdit?.(instruction);
        },
      };
    },
  });
}

function consumeFuel(fuel: number, onEmpty: readonly number[]): readonly number[] {
  const isEmpty = [OP.globalGet, ...unsigned(fuel), OP.i32Const, 0, OP.i32Less];
  return [...changeGlobal(fuel, OP.i32Subtract), ...isEmpty, OP.if, VOID, ...onEmpty, OP.end];
}

/**
 * Returns the equivalent of `LuaVm.protectedCall`, which replaces the call of that import. The host sets the global
 * `isJumping` when it throws a Lua error. The three globals after it reorder the operands. The C stack pointer needs no
 * repair, because the caller restores it when it returns. Neither does `depth` need saving, because the matcher runs no
 * Lua code other than the handler of an error that ends it.
 */
function invokeInline(depth: number, isJumping: number): readonly number[] {
  const [invoked, state, argument] = [isJumping + 1, isJumping + 2, isJumping + 3];
  const get = (index: number): number[] => [OP.globalGet, ...unsigned(index)];
  const set = (index: number): number[] => [OP.globalSet, ...unsigned(index)];
  const clear = (index: number): number[] => [OP.i32Const, 0, ...set(index)];
  const call = [...[state, argument, invoked].flatMap(get), OP.callIndirect, INVOKED_TYPE_INDEX, 0];
  return [
    ...[argument, state, invoked].flatMap(set),
    ...[OP.block, VOID, OP.block, EXCEPTION_REF],
    ...[OP.tryTable, VOID, 1, CATCH_ALL_REF, 0, ...call, OP.end, OP.br, 1, OP.end],
    ...[...get(isJumping), ...clear(isJumping), ...clear(depth), OP.brIf, 0, OP.throwRef, OP.end],
  ];
}

function changeGlobal(index: number, by: number): readonly number[] {
  return [OP.globalGet, ...unsigned(index), OP.i32Const, 1, by, OP.globalSet, ...unsigned(index)];
}

/**
 * Returns a prologue that increments and checks the recursion depth. It also opens a block around the
 * function body, so that every `return` can be replaced by a branch to the common epilogue.
 */
function enterRecursion(depth: number): readonly number[] {
  const tooDeep = [
    OP.i32Const,
    ...signed(MATCH_DEPTH_MAX),
    OP.i32Greater,
    OP.if,
    VOID,
    OP.unreachable,
    OP.end,
  ];
  return [...changeGlobal(depth, OP.i32Add), OP.globalGet, ...unsigned(depth), ...tooDeep, OP.block, I32];
}

/**
 * Makes `(int)x` saturate. The build guards each conversion with `|x| < 2^31`. This disables the guard and
 * substitutes the saturating instruction.
 */
function saturateConversion({ opcode, bytes, nextOpcode }: Instruction): readonly number[] | undefined {
  if (opcode === OP.truncate) return [0xfc, 0x02];
  const isGuard = opcode === OP.f64Const && nextOpcode === OP.f64Less && readF64Constant(bytes) === 2 ** 31;
  return isGuard
    ? [OP.f64Const, ...new Uint8Array(Float64Array.of(Number.POSITIVE_INFINITY).buffer)]
    : undefined;
}

function readF64Constant(bytes: Uint8Array): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getFloat64(1, true);
}

function prologueFor(index: number): readonly number[] {
  const table = [OP.localGet, 1];
  if (index === FUNCTION_INDEX.setInTable || index === FUNCTION_INDEX.setAtIndex)
    return rejectIfReadOnly(table);
  if (index === FUNCTION_INDEX.printDouble) {
    const isNan = [OP.localGet, 1, OP.localGet, 1, OP.f64Differs];
    return [...isNan, OP.if, VOID, OP.f64Const, ...NEGATIVE_NAN, OP.localSet, 1, OP.end];
  }
  if (index !== FUNCTION_INDEX.setMetatable) return NO_CODE;
  const argument = [OP.localGet, 0, OP.localGet, 1, OP.call];
  const isTable = [...argument, FUNCTION_INDEX.type, OP.i32Const, TABLE_TYPE, OP.i32Equal];
  return [...isTable, OP.if, VOID, ...rejectIfReadOnly([...argument, FUNCTION_INDEX.toPointer]), OP.end];
}

const NEGATIVE_NAN = [0, 0, 0, 0, 0, 0, 0xf8, 0xff];

function rejectIfReadOnly(table: readonly number[]): readonly number[] {
  const kind = [
    ...table,
    OP.load8,
    0,
    TABLE_FLAGS_OFFSET,
    OP.i32Const,
    ...signed(TABLE_KIND_BITS),
    OP.i32And,
  ];
  const isReadOnly = [...kind, OP.i32Const, ...signed(READ_ONLY), OP.i32Equal];
  const raiseError = [
    OP.localGet,
    0,
    OP.i32Const,
    MESSAGE_AT,
    OP.i32Const,
    0,
    OP.call,
    ...unsigned(FUNCTION_INDEX.runError),
  ];
  return [...isReadOnly, OP.if, VOID, ...raiseError, OP.end];
}

const LONG_MAX = 4294967295n;
const ESCAPE = 27;

/**
 * Returns the function that replaces individual instructions in the function at `index`, if that function
 * needs any.
 */
function instructionEditFor(
  index: number,
  wideResult: number,
): ((instruction: Instruction) => readonly number[] | undefined) | undefined {
  const isConstant = (
    { opcode, bytes }: Instruction,
    expectedOpcode: number,
    value: readonly number[],
  ): boolean =>
    opcode === expectedOpcode &&
    value.every((byte, at) => bytes[at + 1] === byte) &&
    bytes.length === value.length + 1;
  switch (index) {
    case FUNCTION_INDEX.textToLong:
      // Save the 64-bit result in `wideResult` instead of truncating it to 32 bits.
      return (instruction) => {
        if (isConstant(instruction, OP.i64Const, encodeSignedLeb128(LONG_MAX)))
          return [OP.i64Const, ...signed(-1)];
        if (instruction.opcode !== OP.wrap || instruction.nextOpcode !== OP.end) return undefined;
        return [OP.f64OfU64, OP.globalSet, ...unsigned(wideResult), OP.i32Const, 0];
      };
    case FUNCTION_INDEX.toNumberOf:
    case FUNCTION_INDEX.numberOfText:
      return ({ opcode }) =>
        opcode === OP.f64OfU32 ? [OP.drop, OP.globalGet, ...unsigned(wideResult)] : undefined;
    case FUNCTION_INDEX.parseChunk:
      // Disable the check that treats input starting with the ESC character as bytecode.
      return (instruction) =>
        isConstant(instruction, OP.i32Const, signed(ESCAPE)) ? [OP.i32Const, ...signed(-2)] : undefined;
    default:
      return undefined;
  }
}

/** Encodes a non-negative number as signed LEB128. */
function encodeSignedLeb128(value: bigint): number[] {
  const bytes: number[] = [];
  let remaining = value;
  for (; remaining > 63n; remaining >>= 7n) bytes.push(Number(remaining & 127n) | 128);
  bytes.push(Number(remaining));
  return bytes;
}
