/**
 * Reads key counts and key names of whole slots for a unit. For KEYS, SCAN, DBSIZE, RANDOMKEY and FLUSHDB over several slots.
 *
 * No slot is locked for it. Each reply carries a version mark, and once the unit has all its locks each slot is asked whether it has changed
 * since. If slots keep changing, they are asked to delay other writes for a moment.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import type { Step } from '../../slot/model/internal-commands.js';
import { nameOf, placeOf, positionOf } from '../../slot/model/key-encoding.js';
import { intervalOf, isByRange, slotAfter, slotOf } from '../../slot/model/table-layout.js';
import type { ScanPosition, Walk } from '../../slot/model/txn.js';
import type { Found } from '../../slot/state/scan/scan-index-block.js';
import type { SlotState } from '../../slot/state/slot-state.js';

/** A slot has changed, or another unit is about to change it. */
export class SlotsChanged extends Error {}

/** Key names asked for in one request, unless the walk wants more. */
const NAMES_AT_ONCE = 10_000;
/** The longest that a slot delays other writes. */
const HOLD_MS = 100;
const POSITIONS_PER_HASH = 4294967296;

export class WholeSlots {
  /** The version mark from the first read of each group. */
  private readonly marks = new Map<number, string>();
  private readonly counted = new Set<number>();

  constructor(
    private readonly unit: string | undefined,
    /** Sends a step to the group's leader, and resolves to its reply. */
    private readonly read: (groupId: number, step: Step) => Promise<Reply>,
    /** Whether slots are asked to delay other writes, because earlier runs did not succeed without that. */
    private readonly isHolding: boolean,
  ) {}

  isCounted(tableId: number): boolean {
    return this.counted.has(tableId);
  }

  /** Loads the count or the names that a walk needs. False for a backward walk, which is not supported. */
  async load(state: SlotState, table: TableInfo, walk: Walk): Promise<boolean> {
    if (walk.isBackwards) return false;
    if (walk.count === 0) await this.count(state, table);
    else await this.loadNames(state, table, walk);
    return true;
  }

  /** Whether all slots read so far are unchanged. Call it only after the unit has locked or read everything else. */
  async areQuiet(): Promise<boolean> {
    const { unit } = this;
    const asked = [...this.marks].map(([groupId, mark]) =>
      this.read(groupId, { kind: 'compareSlot', unit, mark }),
    );
    return (await Promise.all(asked)).every(({ kind }) => kind === 'simple');
  }

  private async count(state: SlotState, table: TableInfo): Promise<void> {
    const answers = await Promise.all(table.groups.map(({ groupId }) => this.listKeys(groupId, 0, 0)));
    state.keys = answers.reduce((sum, { size }) => sum + size, 0);
    this.counted.add(table.tableId);
  }

  private async loadNames(state: SlotState, table: TableInfo, walk: Walk): Promise<void> {
    const { from } = walk;
    const byName = isByRange(table);
    const slot = slotOf(table, typeof from === 'string' ? from : hashOf(from));
    const count = Math.max(walk.count, NAMES_AT_ONCE);
    const { next, rows } = await this.listKeys(table.groups[slot]!.groupId, from, count, byName);
    const end = slotAfter(table, slot) === undefined ? undefined : intervalOf(table, slot).to;
    const to = next ?? (typeof end === 'number' ? end * POSITIONS_PER_HASH : end);
    state.addNames({ from, to, rows }, walk);
  }

  private async listKeys(
    groupId: number,
    from: ScanPosition,
    count: number,
    byName = false,
  ): Promise<{
    readonly size: number;
    readonly next: ScanPosition | undefined;
    readonly rows: readonly Found[];
  }> {
    const holdWritesMs = this.isHolding ? HOLD_MS : 0;
    const reply = await this.read(groupId, { kind: 'listKeys', unit: this.unit, from, count, holdWritesMs });
    if (reply.kind !== 'array') throw new SlotsChanged();
    const [mark, size, next, ...found] = reply.items;
    if (mark?.kind !== 'bulk' || size?.kind !== 'integer') throw new SlotsChanged();
    if (!this.marks.has(groupId)) this.marks.set(groupId, mark.bytes.toString('latin1'));
    const rows: Found[] = [];
    for (let at = 0; at < found.length; at += 2) rows.push(foundOf(found[at]!, found[at + 1]!, byName));
    const nextText = next?.kind === 'bulk' ? next.bytes.toString('latin1') : undefined;
    return {
      size: Number(size.value),
      next: byName || nextText === undefined ? nextText : Number(nextText),
      rows,
    };
  }
}

function hashOf(position: number): number {
  return Math.min(HASH_SLOTS - 1, Math.floor(position / POSITIONS_PER_HASH));
}

function foundOf(key: Reply, kind: Reply, byName: boolean): Found {
  if (key.kind !== 'bulk' || kind.kind !== 'bulk') throw new SlotsChanged();
  return {
    position: byName ? nameOf(key.bytes) : positionOf(placeOf(key.bytes)),
    key: key.bytes,
    kind: kind.bytes.toString() as Found['kind'],
    // Expired keys were left out, and time stands still while a unit runs.
    expireAtMs: undefined,
  };
}
