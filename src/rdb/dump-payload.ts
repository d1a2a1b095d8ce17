/**
 * What DUMP answers and RESTORE takes: a value | u16le version of the serialization | u64le CRC-64 of all before it.
 */
import { isModuleKind } from '../util/module-kinds.js';
import { Crc64 } from './crc64.js';
import { Input } from './input.js';
import { MODULE_TYPE, readModuleId } from './module-value.js';

/** The version of Redis 5. Most values have been written in the same way for longer, but no older server is in use. */
const WRITTEN_VERSION = 9;
/** Versions for values that only newer servers can read, by the value's first byte. */
const NEWER_VERSIONS: Readonly<Record<number, number>> = { 19: 10, 21: 11, 24: 12 };
/**
 * The version of Valkey 9; those of Redis are below. No server looks at the version when it reads a value, so a type keeps its meaning for ever,
 * and what a newer server adds has a type of its own, which is refused as such.
 */
const READ_VERSION_MAX = 80;
/** Versions from this one on are Valkey's. */
const VALKEY_VERSION_MIN = 80;

/** Length of a module value's type and id. */
const MODULE_HEADER_BYTES = 10;
const VERSION_BYTES = 2;
const FOOTER_BYTES = VERSION_BYTES + 8;

export function encodeDumpPayload(value: Iterable<Buffer>, version?: number): Buffer {
  const valueChunks = [...value];
  const rdbVersion = version ?? NEWER_VERSIONS[valueChunks[0]![0]!] ?? WRITTEN_VERSION;
  const chunks = [...valueChunks, Buffer.from([rdbVersion, 0])];
  const crc = new Crc64();
  for (const chunk of chunks) crc.add(chunk);
  return Buffer.concat([...chunks, crc.finish()]);
}

/** First bytes of values that Talus doesn't have: of early modules, and arrays of Redis 8.8. */
const UNSUPPORTED_TYPES: ReadonlySet<number> = new Set([6, 28]);

export function isUnsupportedPayload(payload: Buffer): boolean {
  const [type] = payload;
  if (type !== MODULE_TYPE) return UNSUPPORTED_TYPES.has(type!);
  return (
    payload.length < MODULE_HEADER_BYTES || !isModuleKind(readModuleId(new Input(payload.subarray(1))).module)
  );
}

export interface DumpPayload {
  readonly value: Buffer;
  readonly isValkey: boolean;
}

/** Undefined when the version is too new, or the checksum is wrong. */
export function decodeDumpPayload(payload: Buffer): DumpPayload | undefined {
  const end = payload.length - FOOTER_BYTES;
  const version = end < 0 ? Number.POSITIVE_INFINITY : payload.readUInt16LE(end);
  if (version > READ_VERSION_MAX) return undefined;
  const checksummed = payload.subarray(0, end + VERSION_BYTES);
  if (!new Crc64().add(checksummed).finish().equals(payload.subarray(checksummed.length))) return undefined;
  return { value: payload.subarray(0, end), isValkey: version >= VALKEY_VERSION_MIN };
}
