/**
 * Password hashing with scrypt. A hash is stored as `scrypt$N$r$p$salt$hash`, with the salt and hash in
 * base64url. The cost parameters are part of the string, so they can be raised later without invalidating
 * existing hashes. Verification deliberately takes tens of milliseconds, so callers that verify many
 * passwords must cache successes and limit attempts.
 */
import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto';

/**
 * The OWASP recommendation (2024), in the variant that uses the least memory, because a node verifies
 * passwords in the process that holds its data.
 */
const COST = { N: 16384, r: 8, p: 5 };
const SALT_BYTES = 16;
const HASH_BYTES = 32;
/**
 * The limit on the memory (128 * N * r) that a stored hash may require, so that a forged hash cannot exhaust
 * memory.
 */
const MEMORY_BYTES_MAX = 256 * 1024 * 1024;

interface Cost {
  readonly N: number;
  readonly r: number;
  readonly p: number;
}

export async function hashPassword(password: string): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  const hash = await derive(password, salt, HASH_BYTES, COST);
  return `scrypt$${COST.N}$${COST.r}$${COST.p}$${salt.toString('base64url')}$${hash.toString('base64url')}`;
}

/**
 * Verifies a password with a constant-time comparison. Returns false if the password is wrong or the stored
 * hash is malformed.
 */
export async function verifyPassword(password: string, stored: string): Promise<boolean> {
  const parsed = parseHash(stored);
  if (parsed === undefined) return false;
  const hash = await derive(password, parsed.salt, parsed.hash.length, parsed.cost);
  return timingSafeEqual(hash, parsed.hash);
}

function parseHash(stored: string): { salt: Buffer; hash: Buffer; cost: Cost } | undefined {
  const match = /^scrypt\$(\d+)\$(\d+)\$(\d+)\$([\w-]+)\$([\w-]+)$/.exec(stored);
  if (match === null) return undefined;
  const [N, r, p] = [Number(match[1]), Number(match[2]), Number(match[3])];
  const hash = Buffer.from(match[5]!, 'base64url');
  const isPowerOfTwo = N >= 2 && Number.isInteger(Math.log2(N));
  const isAffordable = 128 * N * r <= MEMORY_BYTES_MAX && r >= 1 && p >= 1 && p <= 16;
  if (!isPowerOfTwo || !isAffordable || hash.length < 16) return undefined;
  return { salt: Buffer.from(match[4]!, 'base64url'), hash, cost: { N, r, p } };
}

function derive(password: string, salt: Buffer, lengthBytes: number, cost: Cost): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const options = { ...cost, maxmem: MEMORY_BYTES_MAX + 1024 * 1024 };
    scrypt(password, salt, lengthBytes, options, (error, key) => (error ? reject(error) : resolve(key)));
  });
}
