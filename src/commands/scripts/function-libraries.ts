/**
 * The libraries of functions that a slot knows: one internal record, which is what FUNCTION DUMP gives.
 *
 * Every slot of a table has the same; the first is changed, and the others get its copy (node/clients/script-manager.ts).
 */

import { decodeDumpPayload, encodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input, MalformedValue, ShortInput } from '../../rdb/input.js';
import { readString, writeString } from '../../rdb/strings.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { ByteWriter } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import type { FunctionLibrary, ScriptEngine } from './script-engine.js';

const RECORD = 'functions';
/** Before each library's code. */
const LIBRARY_OPCODE = 245;
const PRE_GA_LIBRARY_OPCODE = 246;
/** Each slot has them in memory. */
const BYTES_MAX = 8_388_608;

export interface LoadedLibrary extends FunctionLibrary {
  readonly code: Buffer;
}

/** Parsed libraries by their record, which stays the same object until it changes. What a library registers may depend on the version. */
const libraryCache = new WeakMap<
  Buffer,
  { readonly version: string; readonly libraries: readonly LoadedLibrary[] }
>();
const NONE: readonly LoadedLibrary[] = [];

export function loadLibraries(view: View, engine: ScriptEngine): readonly LoadedLibrary[] {
  const record = view.internal(RECORD);
  if (record === undefined) return NONE;
  const cached = libraryCache.get(record);
  if (cached?.version === engine.version) return cached.libraries;
  const libraries = decodeLibraries(record).map((code) => compileLibrary(code, engine));
  libraryCache.set(record, { version: engine.version, libraries });
  return libraries;
}

export function compileLibrary(code: Buffer, engine: ScriptEngine): LoadedLibrary {
  const { name, functions } = engine.library(code);
  return { name, functions, code };
}

/** Functions are called by their name alone, in any case. */
export function findFunction(
  libraries: readonly LoadedLibrary[],
  name: string,
): { readonly library: LoadedLibrary; readonly name: string } | undefined {
  const lower = name.toLowerCase();
  for (const library of libraries) {
    const found = library.functions.find((candidate) => candidate.name.toLowerCase() === lower);
    if (found !== undefined) return { library, name: found.name };
  }
  return undefined;
}

/** `added` takes the place of libraries of the same names, which are not in `others`. */
export function addLibraries(
  others: readonly LoadedLibrary[],
  added: readonly LoadedLibrary[],
): LoadedLibrary[] {
  const all = [...others];
  for (const library of added) {
    const duplicate = library.functions.find(({ name }) => findFunction(all, name) !== undefined);
    if (duplicate !== undefined) throw new CommandError(`ERR Function ${duplicate.name} already exists`);
    all.push(library);
  }
  return all;
}

export function storeLibraries(txn: Txn, libraries: readonly LoadedLibrary[]): void {
  const record = encodeLibraries(libraries);
  if (record.length > BYTES_MAX)
    throw new CommandError('ERR function libraries exceed the total size limit of 8 MiB');
  txn.putInternal(RECORD, libraries.length === 0 ? undefined : record);
}

export function encodeLibraries(libraries: readonly LoadedLibrary[]): Buffer {
  const sorted = [...libraries].sort((a, b) => (a.name < b.name ? -1 : 1));
  const out = new ByteWriter();
  for (const { code } of sorted) {
    out.u8(LIBRARY_OPCODE);
    writeString(out, code);
  }
  return encodeDumpPayload([out.finish()]);
}

/** The code of each library. */
export function decodeLibraries(payload: Buffer): readonly Buffer[] {
  const opened = decodeDumpPayload(payload);
  if (opened === undefined) throw new CommandError('ERR DUMP payload version or checksum are wrong');
  const input = new Input(opened.value, { bytes: BYTES_MAX * 2 });
  const codes: Buffer[] = [];
  try {
    while (input.remaining > 0) {
      const kind = input.u8();
      if (kind === PRE_GA_LIBRARY_OPCODE) throw new CommandError('ERR Pre-GA function format not supported');
      if (kind !== LIBRARY_OPCODE) throw new CommandError('ERR given type is not a function');
      codes.push(readString(input));
    }
  } catch (error) {
    if (!(error instanceof MalformedValue || error instanceof ShortInput)) throw error;
    throw new CommandError('ERR failed loading the given functions payload');
  }
  return codes;
}
