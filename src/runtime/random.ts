/**
 * A small deterministic pseudorandom number generator whose output depends only on its seed.
 *
 * The algorithm is xoshiro128** (Blackman and Vigna, 2018), seeded with splitmix32. It is not
 * cryptographically secure.
 */
export interface Random {
  /** Returns a uniform integer in [0, 2^32). */
  u32(): number;
  /** Returns a uniform number in [0, 1) with 53 random bits. */
  float(): number;
  /** Returns a uniform integer in [0, bound). `bound` must be between 1 and 2^32. */
  below(bound: number): number;
}

/**
 * Returns a generator whose output depends only on the given seeds. Each seed is mixed in as two 32-bit
 * halves.
 */
export function seededRandom(...seeds: readonly number[]): Random {
  let mix = 0x9e3779b9;
  const next = (): number => {
    mix = (mix + 0x9e3779b9) | 0;
    let z = mix;
    z = Math.imul(z ^ (z >>> 16), 0x85ebca6b);
    z = Math.imul(z ^ (z >>> 13), 0xc2b2ae35);
    return z ^ (z >>> 16);
  };
  for (const seed of seeds) {
    mix = (mix ^ (seed | 0)) | 0;
    next();
    mix = (mix ^ Math.floor(seed / 4294967296)) | 0;
    mix = next();
  }
  let a = next();
  let b = next();
  let c = next();
  let d = next() | 1;
  const u32 = (): number => {
    const scrambled = Math.imul(rotateLeft(Math.imul(b, 5), 7), 9) >>> 0;
    const t = b << 9;
    c ^= a;
    d ^= b;
    b ^= c;
    a ^= d;
    c ^= t;
    d = rotateLeft(d, 11);
    return scrambled;
  };
  return {
    u32,
    float: () => ((u32() >>> 5) * 67108864 + (u32() >>> 6)) / 9007199254740992,
    below: (bound) => Math.floor((u32() / 4294967296) * bound),
  };
}

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}
