/**
 * Rebuilds the member tree of a sorted set from its score tree. Members are stored in hash order, so deleting much
 * of a sorted set changes nearly every leaf of the member tree. A rebuild is faster, and does not read that tree.
 *
 * The limits in this file determine the pages, so all replicas must agree on them.
 */
import { toLatin1 } from '../../../util/bytes.js';
import { hash32 } from '../../model/key-encoding.js';
import type { Ordered } from '../../model/value-handles.js';
import type { PagedOrdered } from './paged-collections.js';

export const SCORE_BYTES = 8;
const DELETED_SHARE_MIN = 1 / 4;
const DELETED_ENTRIES_MIN = 256;
/** A hash times this, plus an index, is a safe integer. */
const HASH_SCALE = 2 ** 20;
const BATCH_BYTES = 64 * 1024;

export function isRebuildFaster(deleted: number, count: number): boolean {
  return deleted >= Math.max(DELETED_ENTRIES_MIN, count * DELETED_SHARE_MIN);
}

export function rebuildMembers(members: PagedOrdered, scores: Ordered): void {
  const pairs = scores.iterateFrom(0, 'up', scores.count);
  // Strings take much less memory and time than a Buffer per entry.
  const keys: string[] = [];
  const hashes = new Uint32Array(scores.count);
  for (const { key } of pairs) hashes[keys.push(toLatin1(key)) - 1] = hash32(key, SCORE_BYTES);
  const nameAt = (at: number): string => keys[at]!.slice(SCORE_BYTES);
  // A native sort by as many bits of the hash as fit leaves little for the exact one to do.
  const packed = new Float64Array(hashes).map(
    (hash, at) => hash * HASH_SCALE - ((hash * HASH_SCALE) % keys.length) + at,
  );
  const order = Array.from(packed.sort(), (value) => value % keys.length).sort(
    (a, b) => Math.sign(hashes[a]! - hashes[b]!) || (nameAt(a) < nameAt(b) ? -1 : 1),
  );
  members.deleteRange(0, members.count);
  let [texts, bytes]: [string[], number] = [[], 0];
  for (const at of order) {
    const hash = hashes[at]!;
    const prefix = String.fromCharCode(hash >>> 24, (hash >>> 16) & 255, (hash >>> 8) & 255, hash & 255);
    texts.push(prefix + nameAt(at), keys[at]!.slice(0, SCORE_BYTES));
    bytes += keys[at]!.length;
    if (bytes < BATCH_BYTES) continue;
    members.extend(texts);
    [texts, bytes] = [[], 0];
  }
  members.extend(texts);
}
