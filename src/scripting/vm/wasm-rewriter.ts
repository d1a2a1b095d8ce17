/**
 * A minimal WebAssembly rewriter that edits a module's code instruction by instruction and adds globals to
 * it. `scripting/vm/lua-build.ts` uses it to patch the Lua VM.
 *
 * It understands only the parts of the binary format that it needs: sections, function bodies and instruction
 * lengths. Inserted code calls only existing functions and no index changes, so the rest of the module can be
 * copied unchanged.
 */
import { invariant } from '../../util/assert.js';

/** The opcodes that patches match or emit. */
export const OP = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  throwRef: 0x0a,
  end: 0x0b,
  br: 0x0c,
  brIf: 0x0d,
  return: 0x0f,
  call: 0x10,
  callIndirect: 0x11,
  drop: 0x1a,
  tryTable: 0x1f,
  localGet: 0x20,
  localSet: 0x21,
  localTee: 0x22,
  globalGet: 0x23,
  globalSet: 0x24,
  load8: 0x2d,
  i32Const: 0x41,
  i64Const: 0x42,
  f64Const: 0x44,
  i32Equal: 0x46,
  i32Less: 0x48,
  i32Greater: 0x4a,
  f64Differs: 0x62,
  f64Less: 0x63,
  i32Add: 0x6a,
  i32Subtract: 0x6b,
  i32And: 0x71,
  truncate: 0xaa,
  f64OfU32: 0xb8,
  f64OfU64: 0xba,
  wrap: 0xa7,
} as const;

export const VOID = 0x40;
export const I32 = 0x7f;
export const F64 = 0x7c;
export const EXCEPTION_REF = 0x69;
/** The clause of `tryTable` that catches any exception, and passes it to a label. */
export const CATCH_ALL_REF = 0x03;

export interface Instruction {
  readonly opcode: number;
  /** The encoded instruction, including its operands. */
  readonly bytes: Uint8Array;
  /** The opcode of the following instruction. */
  readonly nextOpcode: number | undefined;
  /** The number of enclosing blocks, not counting the function body. */
  readonly depth: number;
}

export interface FunctionEdit {
  /** Code to insert before the first instruction. */
  readonly entry: readonly number[];
  /** Code to insert before the final `end`. */
  readonly exit: readonly number[];
  /** Returns the code that replaces the instruction, or undefined to keep it. */
  instruction(instruction: Instruction): readonly number[] | undefined;
}

export interface Rewrite {
  /** Globals to add and to export under these names. They are mutable and initialized to zero. */
  readonly globals: readonly { readonly name: string; readonly type: typeof I32 | typeof F64 }[];
  /** The opcodes for which `FunctionEdit.instruction` is called. */
  readonly opcodes: readonly number[];
  edit(functionIndex: number): FunctionEdit;
}

const SECTION = { import: 2, global: 6, export: 7, code: 10 } as const;
const HEADER_BYTES = 8;

export function rewriteModule(module: Uint8Array, rewrite: Rewrite): Uint8Array {
  const input = new Cursor(module, HEADER_BYTES);
  const chunks: Uint8Array[] = [module.subarray(0, HEADER_BYTES)];
  let imported = 0;
  let firstGlobal = 0;
  while (input.at < module.length) {
    const id = input.byte();
    const length = input.unsigned();
    const content = module.subarray(input.at, input.at + length);
    input.at += length;
    let changed = content;
    if (id === SECTION.import) imported = countImportedFunctions(content);
    if (id === SECTION.global) {
      firstGlobal = new Cursor(content).unsigned();
      changed = appendGlobals(content, rewrite);
    }
    if (id === SECTION.export) changed = appendExports(content, rewrite, firstGlobal);
    if (id === SECTION.code) changed = editCode(content, imported, rewrite);
    chunks.push(Uint8Array.of(id, ...unsigned(changed.length)), changed);
  }
  return concat(chunks);
}

/** Returns the number of globals in the module, which is also the index of the first added global. */
export function globalCount(module: Uint8Array): number {
  const input = new Cursor(module, HEADER_BYTES);
  while (input.at < module.length) {
    const id = input.byte();
    const length = input.unsigned();
    if (id === SECTION.global) return input.unsigned();
    input.at += length;
  }
  return 0;
}

/** Encodes a number as unsigned LEB128. */
export function unsigned(value: number): number[] {
  const bytes: number[] = [];
  let remaining = value;
  for (; remaining > 127; remaining >>>= 7) bytes.push((remaining & 127) | 128);
  bytes.push(remaining);
  return bytes;
}

/** Encodes a number as signed LEB128. */
export function signed(value: number): number[] {
  const bytes: number[] = [];
  for (let remaining = value; ; remaining >>= 7) {
    const low = remaining & 127;
    const isLast = remaining >> 6 === 0 || remaining >> 6 === -1;
    bytes.push(isLast ? low : low | 128);
    if (isLast) return bytes;
  }
}

function countImportedFunctions(content: Uint8Array): number {
  const input = new Cursor(content);
  let functions = 0;
  for (let remaining = input.unsigned(); remaining > 0; remaining--) {
    input.skip(input.unsigned());
    input.skip(input.unsigned());
    invariant(input.byte() === 0, 'the WebAssembly module has an import that is not a function');
    input.unsigned();
    functions++;
  }
  return functions;
}

function appendGlobals(content: Uint8Array, { globals }: Rewrite): Uint8Array {
  const input = new Cursor(content);
  const count = input.unsigned() + globals.length;
  const added = globals.map(({ type }) => {
    const zero = type === I32 ? [OP.i32Const, 0] : [OP.f64Const, 0, 0, 0, 0, 0, 0, 0, 0];
    return Uint8Array.of(type, 1, ...zero, OP.end);
  });
  return concat([Uint8Array.from(unsigned(count)), content.subarray(input.at), ...added]);
}

function appendExports(content: Uint8Array, { globals }: Rewrite, firstGlobal: number): Uint8Array {
  const input = new Cursor(content);
  const count = input.unsigned() + globals.length;
  const added = globals.map(({ name }, at) =>
    Uint8Array.of(name.length, ...Buffer.from(name), 3, ...unsigned(firstGlobal + at)),
  );
  return concat([Uint8Array.from(unsigned(count)), content.subarray(input.at), ...added]);
}

function editCode(content: Uint8Array, imported: number, rewrite: Rewrite): Uint8Array {
  const input = new Cursor(content);
  const count = input.unsigned();
  const chunks: Uint8Array[] = [Uint8Array.from(unsigned(count))];
  const isWatched = new Uint8Array(256);
  for (const opcode of rewrite.opcodes) isWatched[opcode] = 1;
  for (let at = 0; at < count; at++) {
    const length = input.unsigned();
    const body = content.subarray(input.at, input.at + length);
    input.at += length;
    const edited = editBody(body, rewrite.edit(imported + at), isWatched);
    chunks.push(Uint8Array.from(unsigned(edited.length)), edited);
  }
  return concat(chunks);
}

function editBody(body: Uint8Array, edit: FunctionEdit, isWatched: Uint8Array): Uint8Array {
  const input = new Cursor(body);
  for (let groups = input.unsigned(); groups > 0; groups--) {
    input.unsigned();
    input.byte();
  }
  const chunks: Uint8Array[] = [body.subarray(0, input.at), Uint8Array.from(edit.entry)];
  let depth = 0;
  let copied = input.at;
  while (input.at < body.length - 1) {
    const from = input.at;
    const opcode = input.instruction();
    if (opcode === OP.end) depth--;
    if (isWatched[opcode] === 1) {
      const bytes = body.subarray(from, input.at);
      const replacement = edit.instruction({ opcode, bytes, nextOpcode: body[input.at], depth });
      if (replacement !== undefined) {
        chunks.push(body.subarray(copied, from), Uint8Array.from(replacement));
        copied = input.at;
      }
    }
    if (opcode >= OP.block && opcode <= OP.if) depth++;
  }
  chunks.push(body.subarray(copied, input.at), Uint8Array.from(edit.exit), Uint8Array.of(OP.end));
  return concat(chunks);
}

class Cursor {
  constructor(
    private readonly bytes: Uint8Array,
    public at = 0,
  ) {}

  byte(): number {
    return this.bytes[this.at++]!;
  }

  skip(count: number): void {
    this.at += count;
  }

  unsigned(): number {
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.byte();
      value += (byte & 127) * 2 ** shift;
      if (byte < 128) return value;
    }
  }

  /** Skips one instruction and its operands, and returns its opcode. */
  instruction(): number {
    const opcode = this.byte();
    const operands = OPERANDS[opcode]!;
    if (operands < FIXED) {
      for (let remaining = operands; remaining > 0; remaining--) while (this.byte() > 127);
    } else if (operands !== SPECIAL) {
      this.at += operands - FIXED;
    } else if (opcode === 0x0e) {
      for (let remaining = this.unsigned() + 1; remaining > 0; remaining--) this.unsigned();
    } else {
      // With the 0xfc prefix, saturating conversions have no operands, whereas the instructions that copy or
      // fill memory do.
      const kind = this.unsigned();
      if (kind > 7) this.at += kind === 10 ? 2 : 1;
    }
    return opcode;
  }
}

/**
 * The operand format of each opcode: a number of LEB128 operands, `FIXED` plus a size in bytes, or `SPECIAL`.
 */
const OPERANDS = new Uint8Array(256);
const FIXED = 16;
const SPECIAL = 255;
for (const opcode of [0x02, 0x03, 0x04, 0x0c, 0x0d, 0x10, 0x20, 0x21, 0x22, 0x23, 0x24, 0x41, 0x42]) {
  OPERANDS[opcode] = 1;
}
OPERANDS[0x11] = 2;
// Loads and stores have an alignment and an offset. They are followed by `memory.size`, `memory.grow` and the
// constants.
OPERANDS.fill(2, 0x28, 0x3f);
OPERANDS.fill(FIXED + 1, 0x3f, 0x41);
OPERANDS[0x43] = FIXED + 4;
OPERANDS[0x44] = FIXED + 8;
OPERANDS[0x0e] = SPECIAL;
OPERANDS[0xfc] = SPECIAL;

function concat(chunks: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    all.set(chunk, at);
    at += chunk.length;
  }
  return all;
}
