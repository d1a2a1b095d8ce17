/**
 * Redis Cluster hash slots: computes a key's hash slot (`hash14`), and maps hash slots to the slots (shards)
 * of a table that has never been split.
 *
 * The cluster-key-slot package is not used, because it reads past an empty hash tag (`{}x}`) and so maps such
 * keys differently than Redis. The hash is part of the disk format and must never change.
 */
export const HASH_SLOTS = 16384;

export const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** Lookup table for CRC16 (XMODEM). */
export const CRC16 = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  return crc;
});

function updateCrc16(crc: number, byte: number): number {
  return ((crc << 8) & 0xffff) ^ CRC16[(crc >> 8) ^ byte]!;
}

/**
 * Returns the CRC16 of the key or of its hash tag, modulo 16,384 (Redis Cluster specification, "Hash tags").
 */
export function hash14(key: Buffer): number {
  let from = 0;
  let to = key.length;
  // Keys are usually short, so a loop is faster than a call to `indexOf`.
  let open = 0;
  while (open < to && key[open] !== OPEN_BRACE) open++;
  if (open < to) {
    const close = key.indexOf(CLOSE_BRACE, open + 1);
    // If the first tag is empty, the whole key is hashed and later tags are ignored.
    if (close > open + 1) {
      from = open + 1;
      to = close;
    }
  }
  let crc = 0;
  for (let i = from; i < to; i++) crc = updateCrc16(crc, key[i]!);
  return crc & (HASH_SLOTS - 1);
}

/** Returns the slot whose range contains hash slot `hash`, in a table with `slots` equally sized slots. */
export function slotOfHash(hash: number, slots: number): number {
  return Math.floor((hash * slots) / HASH_SLOTS);
}

/** Returns the first and last hash slot (both inclusive) that a table's slot covers. */
export function hashRangeOfSlot(
  slot: number,
  slots: number,
): { readonly first: number; readonly last: number } {
  return {
    first: Math.ceil((slot * HASH_SLOTS) / slots),
    last: Math.ceil(((slot + 1) * HASH_SLOTS) / slots) - 1,
  };
}
