/**
 * The payload format of DUMP and RESTORE: an RDB-encoded value, a u16le RDB version, and the u64le CRC-64 of
 * both.
 */
import { isModuleKind } from '../util/data-types.js';
import { Crc64 } from './crc64.js';
import { Input } from './input.js';
import { MODULE_TYPE, readModuleId } from './module-value.js';

/** The RDB version of Redis 5. Most encodings are older, but no older servers are in use. */
const WRITTEN_VERSION = 9;
/** The RDB versions for value types that only newer servers can read, by type byte. */
const NEWER_VERSIONS: Readonly<Record<number, number>> = { 19: 10, 21: 11, 24: 12 };
/**
 * The highest accepted version, which is that of Valkey 9. Redis's versions are lower. Accepting them all is
 * safe because type bytes never change their meaning: a new encoding gets a new type, which is rejected as
 * unknown.
 */
const READ_VERSION_MAX = 80;
/** RDB versions from this number on belong to Valkey. */
const VALKEY_VERSION_MIN = 80;

/** The size of a module value's type byte and module ID. */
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

/** Value types that Talus does not support: the early module format, and Redis 8.8 arrays. */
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

/**
 * Verifies and removes the footer. Returns undefined if the version is too new or the checksum does not
 * match.
 */
export function decodeDumpPayload(payload: Buffer): DumpPayload | undefined {
  const end = payload.length - FOOTER_BYTES;
  const version = end < 0 ? Number.POSITIVE_INFINITY : payload.readUInt16LE(end);
  if (version > READ_VERSION_MAX) return undefined;
  const checksummed = payload.subarray(0, end + VERSION_BYTES);
  if (!new Crc64().add(checksummed).finish().equals(payload.subarray(checksummed.length))) return undefined;
  return { value: payload.subarray(0, end), isValkey: version >= VALKEY_VERSION_MIN };
}
