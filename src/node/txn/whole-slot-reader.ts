/**
 * Reads the key counts and key names of whole slots (shards) for a cross-slot transaction that contains KEYS,
 * SCAN, DBSIZE, RANDOMKEY or FLUSHDB. These commands depend on which keys exist, which locks on individual
 * keys cannot protect.
 *
 * The reads are therefore optimistic and lock no slot. Each reply includes a read version, a token for that
 * point in time at the slot's leader. Once the transaction holds all its locks, it validates with each slot
 * that nothing has changed since that version. If the slots keep changing, the transaction has them delay
 * other writes briefly.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { hashPosition, keyHashesOf, toKeyName } from '../../slot/model/key-encoding.js';
import { intervalOf, isByRange, slotAfter, slotOf } from '../../slot/model/table-layout.js';
import type { ScanPosition, ScanRange } from '../../slot/model/txn.js';
import { scanPinName } from '../../slot/state/scan/scan-index.js';
import type { ScanEntry } from '../../slot/state/scan/scan-index-block.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { sumOf } from '../../util/lists.js';
import { FETCHED_BYTES_MAX, ReadLimitExceeded } from './dist-txn-tables.js';

/** Thrown when a slot has changed, or another transaction is about to change it. */
export class SlotsChanged extends Error {
  override readonly name = 'SlotsChanged';
}

/** Number of key names to fetch in one request, unless the scan needs more. */
const NAMES_PER_REQUEST = 10_000;
/**
 * Scans visit keys in the order of their position. In a table that is sharded by hash, that is the key's hash
 * slot times this number (2^32), plus a 32-bit hash of the key. In a table that is sharded by key name
 * (`isByRange`, `byName`), it is the name.
 */
const POSITIONS_PER_HASH = 4294967296;

export class WholeSlotReader {
  /** The read version from the first read of each group. */
  private readonly readVersions = new Map<number, string>();
  private readonly countedTables = new Set<number>();
  private listedBytes = 0;

  constructor(
    private readonly txnId: string | undefined,
    /** Sends an internal command to the group's leader, and resolves to its reply. */
    private readonly read: (groupId: number, command: InternalCommand) => Promise<Reply>,
    /** Maximum time for which the slots delay other writes, because earlier attempts failed without that. */
    private readonly holdWritesMs = 0,
  ) {}

  isCounted(tableId: number): boolean {
    return this.countedTables.has(tableId);
  }

  /**
   * Loads the key count or the key names that a scan needs. Resolves to false for a reverse scan, which is
   * not supported.
   */
  async load(state: SlotState, table: TableInfo, scan: ScanRange): Promise<boolean> {
    if (scan.isBackwards) return false;
    if (scan.count === 0) await this.loadKeyCount(state, table);
    else await this.loadNames(state, table, scan);
    return true;
  }

  /**
   * Resolves to whether all slots read so far are unchanged. Call it only after the transaction has locked or
   * read everything else.
   */
  async validate(): Promise<boolean> {
    const { txnId } = this;
    const validations = [...this.readVersions].map(([groupId, readVersion]) =>
      this.read(groupId, { kind: 'compareSlot', txnId, readVersion }),
    );
    return (await Promise.all(validations)).every(({ kind }) => kind === 'simple');
  }

  private async loadKeyCount(state: SlotState, table: TableInfo): Promise<void> {
    const results = await Promise.all(table.groups.map(({ groupId }) => this.listKeys(groupId, 0, 0)));
    state.keys = results.reduce((sum, { size }) => sum + size, 0);
    this.countedTables.add(table.tableId);
  }

  private async loadNames(state: SlotState, table: TableInfo, scan: ScanRange): Promise<void> {
    const { from } = scan;
    const byName = isByRange(table);
    const slot = slotOf(table, typeof from === 'string' ? from : hashSlotAt(from));
    const count = Math.max(scan.count, NAMES_PER_REQUEST);
    const { next, rows } = await this.listKeys(table.groups[slot]!.groupId, from, count, byName);
    this.listedBytes += sumOf(rows, ({ key }) => key.length);
    if (this.listedBytes > FETCHED_BYTES_MAX) throw new ReadLimitExceeded();
    const end = slotAfter(table, slot) === undefined ? undefined : intervalOf(table, slot).to;
    const to = next ?? (typeof end === 'number' ? end * POSITIONS_PER_HASH : end);
    state.scanIndex.add({ from, to, rows }, scanPinName(scan));
  }

  private async listKeys(
    groupId: number,
    from: ScanPosition,
    count: number,
    byName = false,
  ): Promise<{
    readonly size: number;
    readonly next: ScanPosition | undefined;
    readonly rows: readonly ScanEntry[];
  }> {
    const reply = await this.read(groupId, {
      kind: 'listKeys',
      txnId: this.txnId,
      from,
      count,
      holdWritesMs: this.holdWritesMs,
    });
    if (reply.kind !== 'array') throw new SlotsChanged();
    const [readVersion, size, next, ...found] = reply.items;
    if (readVersion?.kind !== 'bulk' || size?.kind !== 'integer') throw new SlotsChanged();
    if (!this.readVersions.has(groupId)) this.readVersions.set(groupId, readVersion.bytes.toString('latin1'));
    const rows: ScanEntry[] = [];
    for (let at = 0; at < found.length; at += 2)
      rows.push(decodeListedKey(found[at]!, found[at + 1]!, byName));
    const nextText = next?.kind === 'bulk' ? next.bytes.toString('latin1') : undefined;
    return {
      size: Number(size.value),
      next: byName || nextText === undefined ? nextText : Number(nextText),
      rows,
    };
  }
}

function hashSlotAt(position: number): number {
  return Math.min(HASH_SLOTS - 1, Math.floor(position / POSITIONS_PER_HASH));
}

function decodeListedKey(key: Reply, kind: Reply, byName: boolean): ScanEntry {
  if (key.kind !== 'bulk' || kind.kind !== 'bulk') throw new SlotsChanged();
  return {
    position: byName ? toKeyName(key.bytes) : hashPosition(keyHashesOf(key.bytes)),
    key: key.bytes,
    kind: kind.bytes.toString() as ScanEntry['kind'],
    // Expired keys were already excluded, and time does not advance while a transaction runs.
    expireAtMs: undefined,
  };
}
