/**
 * Measures one slot that this node leads, and evicts its keys on request.
 *
 * A hand sweeps through the slot's keys, and evicts those that are beyond the table's cutoff. The leader only chooses
 * the keys. They are deleted by a log entry, so that all replicas stay equal.
 */

import { type EvictionPolicy, evictionPolicyOf } from '../../cluster/table-limit.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { ColdnessBand } from '../../rpc/codec/usage-codec.js';
import type { Env } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import { fromKeyName, hashPosition } from '../../slot/model/key-encoding.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { ScanPosition } from '../../slot/model/txn.js';
import { hasExpired } from '../../slot/state/keyspace.js';
import { KeySample } from '../../slot/state/usage/key-sample.js';
import type { SweptKey } from '../../slot/state/usage/key-size.js';
import { sweepKeys } from '../../slot/state/usage/key-sweep.js';
import { SlotUsage } from '../../slot/state/usage/slot-usage.js';
import { sumOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';

const KEYS_PER_STEP = 500;
/** On a busy node a step mostly waits for its read, so longer steps evict faster. */
const KEYS_PER_STEP_IN_DEBT = 2000;
/** A step that needs few victims reads only this many keys for each. */
const KEYS_PER_VICTIM = 10;
/** Limits the size of a log entry if the keys have long names. */
const NAME_BYTES_PER_ENTRY_MAX = 256 * 1024;
/** Several entries are in flight, so that the eviction rate does not depend on the commit latency. */
const ENTRIES_IN_FLIGHT_MAX = 8;
/** The slots of a table divide these among them. */
const SAMPLED_KEYS = 512;
const SAMPLED_KEYS_PER_SLOT_MIN = 32;
const SAMPLED_KEYS_PER_BAND = 8;
/** Below the limit, the bands are only needed for the first eviction. */
const BANDS_LIFETIME_MS = 1000;
const MEASUREMENT_URGENT_AFTER_MS = 1000;

export class SlotEvictor {
  readonly usage: SlotUsage;
  bands: readonly ColdnessBand[] = [];
  /** The total size of the keys in `evicting`. */
  evictingBytes = 0;
  private bandsExpireAtMs = Number.NEGATIVE_INFINITY;
  private readonly term: number;
  private readonly measurement: RecurringJob;
  private readonly eviction: RecurringJob;
  private readonly bandCount: number;
  private policy: EvictionPolicy;
  private hand: ScanPosition;
  private bytesToEvict = 0;
  private cutoff = 0;
  private debt = 0;
  /** The names of the keys whose eviction has been proposed but not applied. */
  private readonly evicting = new Set<string>();
  private entriesInFlight = 0;

  constructor(
    private readonly env: Env,
    readonly slot: NodeSlot,
    table: TableInfo,
  ) {
    this.term = slot.raft.term;
    this.policy = evictionPolicyOf(table);
    this.hand = slot.state.order.firstPosition;
    const sampleSize = Math.max(SAMPLED_KEYS / table.slots, SAMPLED_KEYS_PER_SLOT_MIN);
    this.bandCount = sampleSize / SAMPLED_KEYS_PER_BAND;
    this.usage = new SlotUsage(
      slot.state.order,
      new KeySample(sampleSize, this.policy.startsWith('volatile')),
    );
    slot.state.usage = this.usage;
    if (slot.state.keys === 0) this.usage.onCleared();
    const spec = {
      subject: `group ${slot.descriptor.groupId}`,
      debt: () => this.debt,
      isNeeded: () => this.isCurrent,
    };
    const onError = (error: unknown) => this.isCurrent && slot.unreadable.onReadFailed(error);
    const measurement = { ...spec, kind: 'measurement', urgentAfterMs: MEASUREMENT_URGENT_AFTER_MS } as const;
    this.measurement = new RecurringJob(env, measurement, (job) => this.measure(job), onError);
    this.eviction = new RecurringJob(env, { ...spec, kind: 'eviction' }, (job) => this.sweep(job), onError);
  }

  /** True if no key has an expiry, and the policy evicts no others. */
  get isExhausted(): boolean {
    const { isMeasured, sample } = this.usage;
    return isMeasured && sample.onlyVolatile && this.bands.length === 0 && !sample.isDepleted;
  }

  /** False once the replica has lost its leadership, or has switched its state, as in a split. */
  get isCurrent(): boolean {
    const { slot } = this;
    return slot.state.usage === this.usage && slot.isLeader && slot.raft.term === this.term && !slot.isClosed;
  }

  stop(): void {
    for (const job of [this.measurement, this.eviction]) void job.close();
    if (this.slot.state.usage === this.usage) this.slot.state.usage = undefined;
  }

  /** Returns false if the policy applies to other keys, so that the slot must be sampled again. */
  tryAdopt(policy: EvictionPolicy): boolean {
    this.policy = policy;
    return policy.startsWith('volatile') === this.usage.sample.onlyVolatile;
  }

  updateBands(isOverLimit: boolean): void {
    const nowMs = this.env.monotonicMs();
    const isFresh = !isOverLimit && this.bands.length > 0 && nowMs < this.bandsExpireAtMs;
    if (isFresh || this.policy === 'noeviction') return;
    this.bandsExpireAtMs = nowMs + BANDS_LIFETIME_MS;
    const { keys, population } = this.usage.sample;
    const ranked = this.rank(keys, 0);
    const scale = (amount: number): number => Math.ceil((amount * Math.max(1, population)) / keys.length);
    const sizeMax = Math.ceil(ranked.length / this.bandCount);
    const bands: ColdnessBand[] = [];
    for (let at = 0, size = 0; at < ranked.length; at += size) {
      // The cutoff is usually among the coldest keys, so their bands are narrower.
      size = Math.min(sizeMax, Math.max(2, at));
      const band = ranked.slice(at, at + size);
      const bytes = scale(sumOf(band, ({ key }) => key.bytes));
      bands.push({ coldness: band.at(-1)!.coldness, keys: scale(band.length), bytes });
    }
    this.bands = bands;
  }

  /** Replaces the previous request. `bytes` is in addition to the evictions in flight, and `debt` is 0 below the limit. */
  request(bytes: number, cutoff: number, debt: number): void {
    this.bytesToEvict = bytes;
    this.cutoff = cutoff;
    this.debt = debt;
    if (!this.usage.isMeasured) this.measurement.wake();
    else if (this.shouldSweep) this.eviction.wake();
  }

  private get shouldSweep(): boolean {
    const hasWork = this.bytesToEvict > 0 || (this.debt > 0 && this.usage.sample.isDepleted);
    return hasWork && this.entriesInFlight < ENTRIES_IN_FLIGHT_MAX;
  }

  private async measure(job: Job): Promise<void> {
    const { usage, slot } = this;
    while (usage.unmeasuredFrom !== undefined) {
      await sweepKeys(slot.state, usage.unmeasuredFrom, KEYS_PER_STEP, ({ keys, next }) => {
        for (const key of keys) usage.sample.add(key);
        usage.bytes += sumOf(keys, ({ bytes }) => bytes);
        usage.keys += keys.length;
        usage.unmeasuredFrom = next;
      });
      job.progress(usage.keys, slot.state.keys);
      await job.yield();
    }
  }

  /** Passes each key about once at most, because the cutoff may be out of date. */
  private async sweep(job: Job): Promise<void> {
    const { slot } = this;
    const { sample } = this.usage;
    for (let passed = 0; this.shouldSweep && passed <= slot.state.keys;) {
      if (passed > 0) await job.yield();
      // On a busy node a read takes several event loop iterations, which is too long for many slots to take turns.
      if (this.debt >= 1) job.endStep();
      const wanted = Math.max(1, (this.bytesToEvict * this.usage.keys) / Math.max(1, this.usage.bytes));
      const countMax = this.debt >= 1 ? KEYS_PER_STEP_IN_DEBT : KEYS_PER_STEP;
      const count = Math.min(countMax, Math.ceil(wanted * KEYS_PER_VICTIM) + passed);
      passed += count;
      let victims: readonly SweptKey[] = [];
      await sweepKeys(slot.state, this.hand, count, ({ keys, next }) => {
        for (const key of keys) sample.offer(key);
        this.hand = next ?? slot.state.order.firstPosition;
        victims = this.chooseVictims(keys);
      });
      if (victims.length > 0 && this.isCurrent) this.evict(victims);
      else if (!sample.isDepleted && (this.debt >= 1 || sample.isComplete)) this.skipWarmKeys();
      const evictedBytes = job.done + sumOf(victims, ({ bytes }) => bytes);
      job.progress(evictedBytes, evictedBytes + Math.max(0, Math.ceil(this.bytesToEvict)));
    }
  }

  /** Moves the hand to a cold key of the sample. Doing so all the time would leave the sample warmer than the slot. */
  private skipWarmKeys(): void {
    const { order } = this.slot.state;
    const name = this.rank(this.usage.sample.keys, this.cutoff).find(({ key }) => this.isAvailable(key))?.key
      .name;
    if (name !== undefined)
      this.hand = order.isByRange ? name : hashPosition(order.hashesOf(fromKeyName(name)));
  }

  private chooseVictims(keys: readonly SweptKey[]): readonly SweptKey[] {
    const victims: SweptKey[] = [];
    let nameBytes = 0;
    for (const { key } of this.rank(keys, this.cutoff)) {
      if (this.bytesToEvict <= 0 || nameBytes >= NAME_BYTES_PER_ENTRY_MAX) break;
      if (!this.isAvailable(key)) continue;
      victims.push(key);
      nameBytes += key.name.length;
      this.bytesToEvict -= key.bytes;
    }
    return victims;
  }

  private isAvailable({ name }: SweptKey): boolean {
    return !this.evicting.has(name) && !this.slot.state.locks.isHeld(name);
  }

  /** Returns the evictable keys that reach the cutoff, coldest first. */
  private rank(keys: readonly SweptKey[], cutoff: number): { key: SweptKey; coldness: number }[] {
    return keys
      .filter((key) => this.usage.sample.isEvictable(key.expireAtMs) && !this.slot.unreadable.has(key.name))
      .map((key) => ({ key, coldness: this.coldness(key) }))
      .filter(({ coldness }) => coldness >= cutoff)
      .sort((a, b) => b.coldness - a.coldness);
  }

  private coldness({ name, expireAtMs }: SweptKey): number {
    if (hasExpired(expireAtMs, this.slot.clock.lastStampMs)) return Number.MAX_SAFE_INTEGER;
    if (this.policy === 'volatile-ttl') return Number.MAX_SAFE_INTEGER - (expireAtMs ?? 0);
    return this.policy.endsWith('random')
      ? this.env.random.u32()
      : (this.slot.state.accesses?.coldness(name) ?? 0);
  }

  /** The outcome is ignored. If the keys remain, so does the excess, and the next request covers it. */
  private evict(victims: readonly SweptKey[]): void {
    const { env, slot } = this;
    const bytes = victims.reduce((sum, key) => sum + key.bytes, 0);
    for (const { name } of victims) this.evicting.add(name);
    this.evictingBytes += bytes;
    this.entriesInFlight++;
    const keys = victims.map(({ name }) => fromKeyName(name));
    const body = internalBatch({ kind: 'evict', keys, onlyVolatile: this.usage.sample.onlyVolatile });
    const deadlineMs = env.monotonicMs() + slot.settings.requestTimeoutMs;
    const done = (): void => {
      for (const { name } of victims) this.evicting.delete(name);
      this.evictingBytes -= bytes;
      this.entriesInFlight--;
      if (this.shouldSweep) this.eviction.wake();
    };
    slot.execute(
      { session: 'eviction', kind: 'write', allowFollowerRead: false, body, deadlineMs, done },
      this.term,
    );
  }
}
