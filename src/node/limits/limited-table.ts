/**
 * Enforces the size limit of one table in the slots that this node leads.
 *
 * The limit applies to the table as a whole, however unevenly its keys are distributed. Each leader knows the sizes
 * of the other slots from their recent reports, and evicts its own slot's share of the excess. A missing report
 * counts as zero, so a failure can delay an eviction but never cause one.
 */
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { SlotUsageReport } from '../../rpc/codec/usage-codec.js';
import type { Env } from '../../runtime/env.js';
import { type AccessMeasure, AccessSketch } from '../../slot/state/usage/access-sketch.js';
import type { NodeSlot } from '../node-slot.js';
import { SlotEvictor } from './slot-evictor.js';

export interface LimitedTableDeps {
  readonly env: Env;
  getReplica(groupId: number): NodeSlot | undefined;
  /** Returns the report that another node has recently sent for a slot. */
  reportOf(groupId: number): SlotUsageReport | undefined;
}

/** Once the table exceeds its limit, keys are evicted until it is at this fraction of the limit. */
const LOW_WATERMARK = 0.99;
/** Above this multiple of the limit, eviction has failed to keep up. */
const OVERRUN = 1.04;
/** Reports arrive late. If every leader evicted its full share at once, they would evict too much together. */
const DAMPING_WITH_OTHER_LEADERS = 0.5;
/** Each step of slowdown about halves the write rate. */
const SLOWDOWN_MAX = 7;
const MEASURES: readonly AccessMeasure[] = ['lru', 'lrm', 'lfu'];

export class LimitedTable {
  private readonly evictors = new Map<number, SlotEvictor>();
  /** Shared by the table's slots on this node, so that it survives their splits and merges. */
  private accesses: AccessSketch | undefined;
  /** The size of the slots that other nodes lead. */
  private remoteBytes = 0;
  /** Used to estimate the size of a slot until it has been measured. */
  private bytesPerKey = 0;
  private previousBytes = 0;
  private slowdown = 0;

  constructor(private readonly deps: LimitedTableDeps) {}

  get usedBytes(): number {
    let bytes = this.remoteBytes;
    for (const evictor of this.evictors.values()) bytes += this.sizeOf(evictor);
    return bytes;
  }

  /** Whether commands that may need more space must be rejected, according to the slots on this node. */
  isFull(table: TableInfo): boolean {
    const isExhausted = [...this.evictors.values()].some((evictor) => evictor.isExhausted);
    return this.usedBytes > rejectionThreshold(table, isExhausted);
  }

  /** Takes in the current topology and sizes, and starts evictions. Returns the reports for the other nodes. */
  update(table: TableInfo): readonly SlotUsageReport[] {
    this.updateEvictors(table);
    const remote = this.remoteReports(table);
    this.remoteBytes = remote.reduce((sum, { bytes }) => sum + bytes, 0);
    const counted = [...remote, ...[...this.evictors.values()].map(({ usage }) => usage)];
    const countedKeys = counted.reduce((sum, { keys }) => sum + keys, 0);
    if (countedKeys > 0) this.bytesPerKey = counted.reduce((sum, { bytes }) => sum + bytes, 0) / countedKeys;
    this.enforce(table);
    return [...this.evictors].map(([groupId, evictor]) => ({
      groupId,
      bytes: this.sizeOf(evictor),
      keys: evictor.slot.state.keys,
    }));
  }

  stop(): void {
    for (const evictor of this.evictors.values()) evictor.stop();
  }

  private updateEvictors({ groups }: TableInfo): void {
    for (const [groupId, evictor] of this.evictors) {
      if (evictor.isCurrent) continue;
      evictor.stop();
      this.evictors.delete(groupId);
    }
    for (const { groupId } of groups) {
      const slot = this.deps.getReplica(groupId);
      if (slot?.isLeaderUpToDate === true && !this.evictors.has(groupId))
        this.evictors.set(groupId, new SlotEvictor(this.deps.env, slot));
    }
  }

  /** The source of a pending merge is left out, because the target may already count its keys. */
  private remoteReports({ groups, merges = [] }: TableInfo): readonly SlotUsageReport[] {
    const isRemote = (groupId: number): boolean =>
      !this.evictors.has(groupId) && !merges.some(({ guestId }) => guestId === groupId);
    return groups.flatMap(({ groupId }) => (isRemote(groupId) ? (this.deps.reportOf(groupId) ?? []) : []));
  }

  private sizeOf({ usage, slot }: SlotEvictor): number {
    if (usage.isMeasured) return usage.bytes;
    return usage.bytes + Math.round(Math.max(0, slot.state.keys - usage.keys) * this.bytesPerKey);
  }

  private enforce(table: TableInfo): void {
    const { usedBytes } = this;
    const limit = table.sizeLimitBytes!;
    const policy = evictionPolicyOf(table);
    const evictors = [...this.evictors.values()];
    this.updateSketch(MEASURES.find((measure) => policy.endsWith(measure)));
    const isLosingGround =
      policy !== 'noeviction' && usedBytes > limit * OVERRUN && usedBytes > this.previousBytes;
    this.slowdown = Math.max(0, Math.min(this.slowdown + (isLosingGround ? 1 : -1), SLOWDOWN_MAX));
    this.previousBytes = usedBytes;
    // An estimate is not a reason to delete keys.
    const measuredBytes = evictors.reduce((sum, { usage }) => sum + usage.bytes, this.remoteBytes);
    const damping = this.remoteBytes > 0 ? DAMPING_WITH_OTHER_LEADERS : 1;
    const excess = measuredBytes > limit ? (measuredBytes - limit * LOW_WATERMARK) * damping : 0;
    for (const evictor of evictors) {
      const { usage } = evictor;
      usage.accesses = this.accesses;
      usage.writePressure = 1 - 2 ** -this.slowdown;
      evictor.request(policy, excess > 0 ? (excess * usage.bytes) / measuredBytes : 0);
      const hasNothingToEvict =
        evictor.isExhausted || (usage.isMeasured && usage.keys === 0 && policy.startsWith('volatile'));
      usage.rejectAboveBytes = rejectionThreshold(table, hasNothingToEvict) - (usedBytes - usage.bytes);
    }
  }

  private updateSketch(measure: AccessMeasure | undefined): void {
    if (this.evictors.size === 0) return;
    if (this.accesses?.measure !== measure) this.accesses = measure && new AccessSketch(measure);
    this.accesses?.reserve([...this.evictors.values()].reduce((sum, { slot }) => sum + slot.state.keys, 0));
  }
}

/** A slot that has nothing to evict gives the table's other slots some room to do so. */
function rejectionThreshold(table: TableInfo, hasNothingToEvict: boolean): number {
  const limit = table.sizeLimitBytes!;
  if (evictionPolicyOf(table) === 'noeviction') return limit;
  if (!hasNothingToEvict) return Number.POSITIVE_INFINITY;
  return table.slots === 1 ? limit : limit * OVERRUN;
}
