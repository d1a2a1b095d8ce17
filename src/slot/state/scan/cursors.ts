/**
 * SCAN cursors for range-partitioned tables. A cursor must be a number that every client can represent, and a
 * key name does not fit into one. Each replica therefore remembers the key names of its most recent cursors.
 *
 * A *range-partitioned* table is divided into slots (shards) by key order instead of by hash, so a scan
 * resumes at a key name. Each slot is one Raft group. Cursors have this format:
 *
 *   cursor = (1 + groupId mod (2^20 - 1)) * 2^32 + hash32 of the name (or 0 for the start of the slot)
 *
 * A replica may not know a cursor, because another replica issued it or because newer cursors evicted it. It
 * then scans the slot from the start, so keys may be repeated but none is missed. The group id in the cursor
 * lets any node route it to the right slot.
 */
import { fromKeyName, hash32 } from '../../model/key-encoding.js';
import type { CursorNames } from '../../model/txn.js';

const HASH_SPACE = 4294967296;
const GROUP_ID_SPACE = 2 ** 20 - 1;
/** Maximum number of remembered cursors. Each one belongs to a scan that may continue. */
const CURSORS_MAX = 4096;
/** Maximum total size of the remembered key names. */
const BYTES_MAX = 1_048_576;
const LOWEST_NAME = '';

/** Returns the cursor for the start of the group's slot. */
export function startCursorOf(groupId: number): number {
  return (1 + (groupId % GROUP_ID_SPACE)) * HASH_SPACE;
}

export function isCursorOfGroup(cursor: number, groupId: number): boolean {
  return Math.floor(cursor / HASH_SPACE) * HASH_SPACE === startCursorOf(groupId);
}

function freeHashFor(name: string, names: ReadonlyMap<number, string>): number {
  let hash = hash32(fromKeyName(name)) || 1;
  while ((names.get(hash) ?? name) !== name) hash = (hash + 1) % HASH_SPACE || 1;
  return hash;
}

export class ScanCursors {
  /** Key names by the hash part of their cursor, oldest first. */
  private readonly names = new Map<number, string>();
  private bytes = 0;

  constructor(private readonly groupId: number) {}

  cursorFor(name: string): number {
    return this.remember(freeHashFor(name, this.names), name);
  }

  nameFor(cursor: number): string | undefined {
    return this.lookUp(cursor, this.names);
  }

  /**
   * Returns a set of cursors for a logged script. They must be equal on all replicas, so they cannot depend on the
   * cursors that this replica remembers.
   */
  forScript(): CursorNames {
    const issued = new Map<number, string>();
    return {
      cursorForName: (name) => {
        const hash = freeHashFor(name, issued);
        issued.set(hash, name);
        // If the cursor now stands for two names, a client that sends it must restart its scan of the slot.
        const isAmbiguous = (this.names.get(hash) ?? name) !== name;
        return this.remember(hash, isAmbiguous ? LOWEST_NAME : name);
      },
      nameForCursor: (cursor) => this.lookUp(cursor, issued),
    };
  }

  private remember(hash: number, name: string): number {
    this.evict(hash);
    this.names.set(hash, name);
    this.bytes += name.length;
    for (const oldest of this.names.keys()) {
      if (this.names.size === 1 || (this.names.size <= CURSORS_MAX && this.bytes <= BYTES_MAX)) break;
      this.evict(oldest);
    }
    return startCursorOf(this.groupId) + hash;
  }

  private lookUp(cursor: number, names: ReadonlyMap<number, string>): string | undefined {
    return isCursorOfGroup(cursor, this.groupId) ? names.get(cursor % HASH_SPACE) : undefined;
  }

  private evict(hash: number): void {
    this.bytes -= this.names.get(hash)?.length ?? 0;
    this.names.delete(hash);
  }
}
