/**
 * SCAN cursors of a table by range. A cursor must be a number that every client can hold, and a name doesn't fit in one: so each replica remembers
 * which names its newest cursors stand for.
 *
 *   cursor = (1 + group mod (2^20 - 1)) * 2^32 + hash32 of the name; 0 instead of the hash: where the slot begins
 *
 * A replica that doesn't know a cursor, because another replica issued it or newer ones displaced it, scans the slot from its start: keys may then
 * repeat, but none is missed. The group in the cursor leads to the slot, whichever node is asked.
 */
import { fromKeyName, hash32 } from '../../model/key-encoding.js';

const HASH_SPACE = 4294967296;
const GROUP_ID_SPACE = 2 ** 20 - 1;
/** Most names that are remembered, each for a scan that may go on. */
const CURSORS_MAX = 4096;
/** Bytes of names that are remembered. */
const BYTES_MAX = 1_048_576;

/** The cursor of a SCAN that stands at the start of the group's slot. */
export function startCursorOf(groupId: number): number {
  return (1 + (groupId % GROUP_ID_SPACE)) * HASH_SPACE;
}

export function isCursorOfGroup(cursor: number, groupId: number): boolean {
  return Math.floor(cursor / HASH_SPACE) * HASH_SPACE === startCursorOf(groupId);
}

export class ScanCursors {
  /** Names by cursor, the oldest first. */
  private readonly names = new Map<number, string>();
  private bytes = 0;

  constructor(private readonly groupId: number) {}

  cursorFor(name: string): number {
    let hash = hash32(fromKeyName(name)) || 1;
    while ((this.names.get(hash) ?? name) !== name) hash = (hash + 1) % HASH_SPACE || 1;
    this.evict(hash);
    this.names.set(hash, name);
    this.bytes += name.length;
    for (const oldest of this.names.keys()) {
      if (this.names.size === 1 || (this.names.size <= CURSORS_MAX && this.bytes <= BYTES_MAX)) break;
      this.evict(oldest);
    }
    return startCursorOf(this.groupId) + hash;
  }

  nameFor(cursor: number): string | undefined {
    return isCursorOfGroup(cursor, this.groupId) ? this.names.get(cursor % HASH_SPACE) : undefined;
  }

  private evict(hash: number): void {
    this.bytes -= this.names.get(hash)?.length ?? 0;
    this.names.delete(hash);
  }
}
