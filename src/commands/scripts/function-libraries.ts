/**
 * Stores a slot's function libraries. They are kept in a single internal record, in the same format that
 * FUNCTION DUMP returns.
 * `commands/scripts/shared-libraries.ts` keeps the records of all slots alike.
 */

import { decodeDumpPayload, encodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input, MalformedValue, ShortInput } from '../../rdb/input.js';
import { readString, writeString } from '../../rdb/strings.js';
import { ByteWriter } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import type { FunctionLibrary, ScriptEngine } from './script-engine.js';

export const LIBRARIES_RECORD = 'functions';
/** The RDB opcode that precedes each library's code. */
const LIBRARY_OPCODE = 245;
const PRE_GA_LIBRARY_OPCODE = 246;
/** The maximum total size of all libraries. Every slot keeps them in memory. */
const BYTES_MAX = 8_388_608;

export interface LoadedLibrary extends FunctionLibrary {
  readonly code: Buffer;
}

/**
 * Caches parsed libraries by their record, which is the same Buffer until it changes. The engine version is
 * part of the entry, because it can affect which functions a library registers.
 */
const libraryCache = new WeakMap<
  Buffer,
  { readonly version: string; readonly libraries: readonly LoadedLibrary[] }
>();
const NONE: readonly LoadedLibrary[] = [];

export function parseLibraries(record: Buffer | undefined, engine: ScriptEngine): readonly LoadedLibrary[] {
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

/** Finds a function by name in any library, ignoring case. */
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

/**
 * Returns `others` plus `added`. Throws if a function name is already in use. The caller must first remove
 * from `others` any libraries that `added` replaces.
 */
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

export function toLibrariesRecord(libraries: readonly LoadedLibrary[]): Buffer | undefined {
  const record = encodeLibraries(libraries);
  if (record.length > BYTES_MAX)
    throw new CommandError('ERR function libraries exceed the total size limit of 8 MiB');
  return libraries.length === 0 ? undefined : record;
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

/** Decodes a FUNCTION DUMP payload and returns the code of each library. */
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
