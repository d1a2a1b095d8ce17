/**
 * SHA-1, which identifies scripts. It is implemented here because code that runs on replicas must not depend
 * on the Node.js version.
 */
const INITIAL_STATE = [0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0] as const;
const BLOCK_BYTES = 64;
const schedule = new Int32Array(80);

/** Returns the digest as 40 lowercase hex digits. */
export function sha1Hex(bytes: Buffer): string {
  const state = Int32Array.from(INITIAL_STATE);
  const alignedLength = bytes.length - (bytes.length % BLOCK_BYTES);
  for (let at = 0; at < alignedLength; at += BLOCK_BYTES) processBlock(state, bytes, at);
  const tail = bytes.subarray(alignedLength);
  const padded = Buffer.alloc(tail.length + 9 > BLOCK_BYTES ? BLOCK_BYTES * 2 : BLOCK_BYTES);
  tail.copy(padded);
  padded[tail.length] = 0x80;
  padded.writeUInt32BE(Math.floor(bytes.length / 0x20000000), padded.length - 8);
  padded.writeUInt32BE((bytes.length * 8) % 0x100000000, padded.length - 4);
  for (let at = 0; at < padded.length; at += BLOCK_BYTES) processBlock(state, padded, at);
  return Array.from(state, (word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

function processBlock(state: Int32Array, bytes: Buffer, from: number): void {
  for (let at = 0; at < 16; at++) schedule[at] = bytes.readInt32BE(from + at * 4);
  for (let at = 16; at < 80; at++) {
    schedule[at] = rotateLeft(
      schedule[at - 3]! ^ schedule[at - 8]! ^ schedule[at - 14]! ^ schedule[at - 16]!,
      1,
    );
  }
  let [a, b, c, d, e] = state as unknown as [number, number, number, number, number];
  for (let at = 0; at < 80; at++) {
    const [mixed, constant] =
      at < 20
        ? [(b & c) | (~b & d), 0x5a827999]
        : at < 40
          ? [b ^ c ^ d, 0x6ed9eba1]
          : at < 60
            ? [(b & c) | (b & d) | (c & d), 0x8f1bbcdc]
            : [b ^ c ^ d, 0xca62c1d6];
    const next = (rotateLeft(a, 5) + mixed + e + constant + schedule[at]!) | 0;
    [e, d, c, b, a] = [d, c, rotateLeft(b, 30), a, next];
  }
  [a, b, c, d, e].forEach((word, at) => {
    state[at] = (state[at]! + word) | 0;
  });
}

function rotateLeft(value: number, by: number): number {
  return (value << by) | (value >>> (32 - by));
}
