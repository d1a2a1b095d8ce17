/**
 * Enforces the size limit of one table in the slots that this node leads.
 *
 * The limit applies to the table as a whole, however unevenly its keys are distributed. Each leader knows the sizes
 * of the other slots from their recent reports, and how cold their keys are. All leaders thus arrive at about the same
 * *cutoff*, and each evicts a share of the excess that matches its share of the keys beyond the cutoff.
 *
 * Only measured bytes count toward the excess. A report that is missing, or describes another key range, counts as
 * zero, so a failover, split or merge can delay an eviction but never cause one.
 */

import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { ColdnessBand, SlotUsageReport } from '../../rpc/codec/usage-codec.js';
import type { Env } from '../../runtime/env.js';
import { debtForShare } from '../../runtime/jobs/job.js';
import type { Interval } from '../../slot/model/position.js';
import { encodeInterval } from '../../slot/model/range-records.js';
import { intervalOf } from '../../slot/model/table-layout.js';
import { sumOf } from '../../util/lists.js';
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
/** Each update forgets this fraction of the growth, because a table also seems to grow while it is being measured. */
const BASELINE_DRIFT = 0.01;
/** This fraction of the keys is beyond the cutoff. A smaller one is more exact, but more keys are read to find them. */
const COLD_FRACTION = 0.1;
/** The bands are estimates, so a cutoff that covered all of a large excess would often reach into the hot keys. */
const EXCESS_PER_CUTOFF = 0.5;

export class LimitedTable {
  private readonly evictors = new Map<number, SlotEvictor>();
  /** The size of the slots that other nodes lead. */
  private remoteBytes = 0;
  /** The size from which the table has recently grown. */
  private baselineBytes = Number.POSITIVE_INFINITY;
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
    this.enforce(table, remote);
    return [...this.evictors].map(([groupId, { usage, slot, bands }]) => ({
      groupId,
      measuredBytes: usage.bytes,
      keys: usage.keys,
      bytes: usage.expectedBytes,
      term: slot.raft.term,
      range: encodeRange(slot.state.range),
      bands,
    }));
  }

  stop(): void {
    for (const evictor of this.evictors.values()) evictor.stop();
  }

  private updateEvictors(table: TableInfo): void {
    for (const [groupId, evictor] of this.evictors) {
      if (evictor.isCurrent && evictor.tryAdopt(evictionPolicyOf(table)) && holdsOwnRange(evictor.slot))
        continue;
      evictor.stop();
      this.evictors.delete(groupId);
    }
    for (const { groupId } of table.groups) {
      const slot = this.deps.getReplica(groupId);
      if (slot?.isLeaderUpToDate !== true || !holdsOwnRange(slot) || this.evictors.has(groupId)) continue;
      const evictor = new SlotEvictor(this.deps.env, slot, table);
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
    return report?.range === encodeRange(range) ? report : undefined;
  }

  private enforce(table: TableInfo, remote: readonly SlotUsageReport[]): void {
    const { usedBytes } = this;
    const limit = table.sizeLimitBytes!;
    const policy = evictionPolicyOf(table);
    const evictors = [...this.evictors.values()];
    const measuredBytes =
      sumOf(evictors, ({ usage }) => usage.bytes) + sumOf(remote, (slot) => slot.measuredBytes);
    const isOver = measuredBytes > limit && policy !== 'noeviction';
    const excess = isOver ? measuredBytes - limit * LOW_WATERMARK : 0;
    for (const evictor of evictors) evictor.updateBands(isOver);
    const bands = isOver ? [...evictors, ...remote].flatMap((slot) => slot.bands ?? []) : [];
    this.updateSlowdown(table, bands.length > 0);
    const cutoff = findCutoff(bands, excess * EXCESS_PER_CUTOFF);
    const coldBytes = (band: ColdnessBand): number => (band.coldness >= cutoff ? band.bytes : 0);
    const damping = this.remoteBytes > 0 ? DAMPING_WITH_OTHER_LEADERS : 1;
    const localColdBytes = sumOf(evictors, (evictor) => sumOf(evictor.bands, coldBytes));
    const localExcess = (excess * damping * localColdBytes) / Math.max(1, sumOf(bands, coldBytes));
    // Evictions in flight count for all slots, or a fast slot would repeat the share of a slow one.
    const evictingBytes = sumOf(evictors, (evictor) => evictor.evictingBytes);
    const share = (localExcess - evictingBytes) / Math.max(1, localColdBytes);
    // The job's share of the time grows in proportion to the excess.
    // Debt above 1 would also slow down other tables, so this table has its own write pressure.
    // Inherited sizes count too, because a new leader must measure its slot before it can evict.
    const debt =
      usedBytes > limit && policy !== 'noeviction'
        ? debtForShare((usedBytes / limit - LOW_WATERMARK) / (OVERRUN - LOW_WATERMARK))
        : 0;
    for (const evictor of evictors) {
      const { usage } = evictor;
      usage.writePressure = 1 - 2 ** -this.slowdown;
      usage.rejectAboveBytes =
        rejectionThreshold(table, evictor.isExhausted) - (usedBytes - usage.expectedBytes);
      evictor.request(share * sumOf(evictor.bands, coldBytes), cutoff, debt);
    }
  }

  /** Writes stay slow until eviction has made up for recent growth. A table that shrinks to a new limit is left alone. */
  private updateSlowdown(table: TableInfo, isEvicting: boolean): void {
    const { usedBytes } = this;
    const isOverrun = evictionPolicyOf(table) !== 'noeviction' && usedBytes > table.sizeLimitBytes! * OVERRUN;
    const isLosingGround = isOverrun && usedBytes > this.baselineBytes;
    if (!isLosingGround || !isEvicting) this.baselineBytes = usedBytes;
    else this.baselineBytes += BASELINE_DRIFT * (usedBytes - this.baselineBytes);
    // Each slot is throttled separately.
    const slowdownMax = SLOWDOWN_MAX + (isEvicting ? Math.log2(table.slots) : 0);
    this.slowdown = Math.max(0, Math.min(this.slowdown + (isLosingGround ? 1 : -1), slowdownMax));
  }
}

/** Returns the highest coldness that `COLD_FRACTION` of the keys reach, and enough of them to cover `excessBytes`. */
function findCutoff(bands: ColdnessBand[], excessBytes: number): number {
  let keys = COLD_FRACTION * sumOf(bands, (band) => band.keys);
  let bytes = excessBytes;
  for (const band of bands.sort((a, b) => b.coldness - a.coldness)) {
    keys -= band.keys;
    bytes -= band.bytes;
    if (keys <= 0 && bytes <= 0) return band.coldness;
  }
  return 0;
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
