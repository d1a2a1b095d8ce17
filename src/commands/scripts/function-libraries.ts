/**
 * The libraries of functions that a slot knows: one internal record, which is what FUNCTION DUMP gives.
 *
 * Every slot of a table has the same; the first is changed, and the others get its copy (node/clients/script-manager.ts).
 */

import { openPayload, sealPayload } from '../../rdb/dump-payload.js';
import { Input, MalformedValue, ShortInput } from '../../rdb/input.js';
import { readString, writeString } from '../../rdb/strings.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { ByteWriter } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import type { FunctionLibrary, ScriptEngine } from './script-engine.js';

const RECORD = 'functions';
/** Before each library's code. */
const LIBRARY = 245;
const EARLY_LIBRARY = 246;
/** Each slot has them in memory. */
const BYTES_MAX = 8_388_608;

export interface KnownLibrary extends FunctionLibrary {
  readonly code: Buffer;
}

/** Parsed libraries by their record, which stays the same object until it changes. What a library registers may depend on the version. */
const known = new WeakMap<
  Buffer,
  { readonly version: string; readonly libraries: readonly KnownLibrary[] }
>();
const NONE: readonly KnownLibrary[] = [];

export function librariesOf(view: View, engine: ScriptEngine): readonly KnownLibrary[] {
  const record = view.internal(RECORD);
  if (record === undefined) return NONE;
  const cached = known.get(record);
  if (cached?.version === engine.version) return cached.libraries;
  const libraries = readLibraries(record).map((code) => withCode(code, engine));
  known.set(record, { version: engine.version, libraries });
  return libraries;
}

export function withCode(code: Buffer, engine: ScriptEngine): KnownLibrary {
  const { name, functions } = engine.library(code);
  return { name, functions, code };
}

/** Functions are called by their name alone, in any case. */
export function functionNamed(
  libraries: readonly KnownLibrary[],
  name: string,
): { readonly library: KnownLibrary; readonly name: string } | undefined {
  const lower = name.toLowerCase();
  for (const library of libraries) {
    const found = library.functions.find((one) => one.name.toLowerCase() === lower);
    if (found !== undefined) return { library, name: found.name };
  }
  return undefined;
}

/** `added` takes the place of libraries of the same names, which are not in `others`. */
export function joined(others: readonly KnownLibrary[], added: readonly KnownLibrary[]): KnownLibrary[] {
  const all = [...others];
  for (const library of added) {
    const twice = library.functions.find(({ name }) => functionNamed(all, name) !== undefined);
    if (twice !== undefined) throw new CommandError(`ERR Function ${twice.name} already exists`);
    all.push(library);
  }
  return all;
}

export function keepLibraries(txn: Txn, libraries: readonly KnownLibrary[]): void {
  const record = payloadOf(libraries);
  if (record.length > BYTES_MAX) throw new CommandError('ERR the libraries take more than 8 MiB together');
  txn.putInternal(RECORD, libraries.length === 0 ? undefined : record);
}

export function payloadOf(libraries: readonly KnownLibrary[]): Buffer {
  const sorted = [...libraries].sort((one, other) => (one.name < other.name ? -1 : 1));
  const out = new ByteWriter();
  for (const { code } of sorted) {
    out.u8(LIBRARY);
    writeString(out, code);
  }
  return sealPayload([out.finish()]);
}

/** The code of each library. */
export function readLibraries(payload: Buffer): readonly Buffer[] {
  const opened = openPayload(payload);
  if (opened === undefined) throw new CommandError('ERR DUMP payload version or checksum are wrong');
  const input = new Input(opened.value, { bytes: BYTES_MAX * 2 });
  const codes: Buffer[] = [];
  try {
    while (input.left > 0) {
      const kind = input.u8();
      if (kind === EARLY_LIBRARY) throw new CommandError('ERR Pre-GA function format not supported');
      if (kind !== LIBRARY) throw new CommandError('ERR given type is not a function');
      codes.push(readString(input));
    }
  } catch (thrown) {
    if (!(thrown instanceof MalformedValue || thrown instanceof ShortInput)) throw thrown;
    throw new CommandError('ERR failed loading the given functions payload');
  }
  return codes;
}
