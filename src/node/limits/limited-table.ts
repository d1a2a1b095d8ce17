/**
 * Enforces the size limit of one table in the slots that this node leads.
 *
 * The limit applies to the table as a whole, however unevenly its keys are distributed. Each leader knows the sizes
 * of the other slots from their recent reports, and evicts its own slot's share of the excess. Only measured
 * bytes count toward the excess. A report that is missing, or describes another key range, counts as zero, so a
 * failover, split or merge can delay an eviction but never cause one.
 */
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { SlotUsageReport } from '../../rpc/codec/usage-codec.js';
import type { Env } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import { encodeInterval } from '../../slot/model/range-records.js';
import { intervalOf } from '../../slot/model/table-layout.js';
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
  private previousBytes = 0;
  private slowdown = 0;

  constructor(private readonly deps: LimitedTableDeps) {}

  get usedBytes(): number {
    let bytes = this.remoteBytes;
    for (const { usage } of this.evictors.values()) bytes += usage.expectedBytes;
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
    this.enforce(
      table,
      remote.reduce((sum, { measuredBytes }) => sum + measuredBytes, 0),
    );
    return [...this.evictors].map(([groupId, { usage, slot }]) => ({
      groupId,
      measuredBytes: usage.bytes,
      keys: usage.keys,
      bytes: usage.expectedBytes,
      term: slot.raft.term,
      range: encodeRange(slot.state.range),
    }));
  }

  stop(): void {
    for (const evictor of this.evictors.values()) evictor.stop();
  }

  private updateEvictors({ groups }: TableInfo): void {
    for (const [groupId, evictor] of this.evictors) {
      if (evictor.isCurrent && holdsOwnRange(evictor.slot)) continue;
      evictor.stop();
      this.evictors.delete(groupId);
    }
    for (const { groupId } of groups) {
      const slot = this.deps.getReplica(groupId);
      if (slot?.isLeaderUpToDate !== true || !holdsOwnRange(slot) || this.evictors.has(groupId)) continue;
      const evictor = new SlotEvictor(this.deps.env, slot);
      evictor.usage.inheritedBytes = this.reportFor(groupId, slot.state.range)?.bytes ?? 0;
      this.evictors.set(groupId, evictor);
    }
  }

  /** The source of a pending merge is left out, because the target may already count its keys. */
  private remoteReports(table: TableInfo): readonly SlotUsageReport[] {
    const isMerging = (groupId: number): boolean =>
      table.merges?.some(({ guestId }) => guestId === groupId) === true;
    return table.groups.flatMap(({ groupId }, slot) =>
      this.evictors.has(groupId) || isMerging(groupId)
        ? []
        : (this.reportFor(groupId, intervalOf(table, slot)) ?? []),
    );
  }

  private reportFor(groupId: number, range: Interval): SlotUsageReport | undefined {
    const report = this.deps.reportOf(groupId);
    return report?.range === undefined || report.range === encodeRange(range) ? report : undefined;
  }

  private enforce(table: TableInfo, remoteMeasuredBytes: number): void {
    const { usedBytes } = this;
    const limit = table.sizeLimitBytes!;
    const policy = evictionPolicyOf(table);
    const evictors = [...this.evictors.values()];
    this.updateSketch(MEASURES.find((measure) => policy.endsWith(measure)));
    const isLosingGround =
      policy !== 'noeviction' && usedBytes > limit * OVERRUN && usedBytes > this.previousBytes;
    this.slowdown = Math.max(0, Math.min(this.slowdown + (isLosingGround ? 1 : -1), SLOWDOWN_MAX));
    this.previousBytes = usedBytes;
    const measuredBytes = evictors.reduce((sum, { usage }) => sum + usage.bytes, remoteMeasuredBytes);
    const damping = this.remoteBytes > 0 ? DAMPING_WITH_OTHER_LEADERS : 1;
    const excess = measuredBytes > limit ? (measuredBytes - limit * LOW_WATERMARK) * damping : 0;
    for (const evictor of evictors) {
      const { usage } = evictor;
      usage.accesses = this.accesses;
      usage.writePressure = 1 - 2 ** -this.slowdown;
      evictor.request(policy, excess > 0 ? (excess * usage.bytes) / measuredBytes : 0);
      const hasNothingToEvict =
        evictor.isExhausted || (usage.isMeasured && usage.keys === 0 && policy.startsWith('volatile'));
      usage.rejectAboveBytes =
        rejectionThreshold(table, hasNothingToEvict) - (usedBytes - usage.expectedBytes);
    }
  }

  private updateSketch(measure: AccessMeasure | undefined): void {
    if (this.evictors.size === 0) return;
    if (this.accesses?.measure !== measure) this.accesses = measure && new AccessSketch(measure);
    this.accesses?.reserve([...this.evictors.values()].reduce((sum, { slot }) => sum + slot.state.keys, 0));
  }
}

/** Between a split or merge and its handover, a slot has its new key range but still its old keys. */
function holdsOwnRange({ state }: NodeSlot): boolean {
  return !state.ownership.needsHandover;
}

function encodeRange(range: Interval): string {
  return encodeInterval(range).toString('latin1');
}

/** A slot that has nothing to evict gives the table's other slots some room to do so. */
function rejectionThreshold(table: TableInfo, hasNothingToEvict: boolean): number {
  const limit = table.sizeLimitBytes!;
  if (evictionPolicyOf(table) === 'noeviction') return limit;
  if (!hasNothingToEvict) return Number.POSITIVE_INFINITY;
  return table.slots === 1 ? limit : limit * OVERRUN;
}
