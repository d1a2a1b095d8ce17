/**
 * Hash functions whose results clients see and replicas store. Each is fixed by its specification, so
 * deterministic code may call them.
 */
import { createHash } from 'node:crypto';
import { xxh3 as xxhash3 } from '@node-rs/xxhash';

/** Returns the SHA-1 digest as 40 lowercase hex digits. Redis identifies scripts by it. */
export function sha1Hex(bytes: Uint8Array): string {
  return createHash('sha1').update(bytes).digest('hex');
}

/** Returns the 64-bit XXH3 hash without a seed, which Redis 8.4 uses as the digest of a string. */
export function xxh3(bytes: Uint8Array): bigint {
  return xxhash3.xxh64(bytes);
}
