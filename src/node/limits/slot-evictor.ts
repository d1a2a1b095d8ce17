/**
 * Measures one slot that this node leads, and evicts its keys on request.
 *
 * Like Redis, it approximates the policy by sampling. A hand sweeps through the slot's keys, and the coldest fifth
 * of each sample is evicted. The leader only chooses the keys. They are deleted by a log entry, so that all replicas
 * stay equal.
 */
import type { EvictionPolicy } from '../../cluster/table-limit.js';
import { type Env, pause } from '../../runtime/env.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { ScanPosition } from '../../slot/model/txn.js';
import { type SweptBatch, type SweptKey, sweepKeys } from '../../slot/state/usage/key-sweep.js';
import { SlotUsage } from '../../slot/state/usage/slot-usage.js';
import type { NodeSlot } from '../node-slot.js';

const KEYS_PER_SWEEP = 1000;
/** At most one in this many sampled keys is evicted. */
const SAMPLES_PER_EVICTION = 5;
/** Limits the size of a log entry if the keys have long names. */
const NAME_BYTES_PER_ENTRY_MAX = 256 * 1024;
/** Several entries are in flight, so that the eviction rate does not depend on the commit latency. */
const ENTRIES_IN_FLIGHT_MAX = 8;
/** After a search of the whole slot has found nothing to evict, the next one waits this many times as long. */
const EXHAUSTED_PAUSE_FACTOR = 10;
const EXHAUSTED_PAUSE_MS_MIN = 500;
/** The pause between two batches of the measurement, which leaves the disk and the event loop to clients. */
const MEASURE_PAUSE_MS = 1;

export class SlotEvictor {
  readonly usage: SlotUsage;
  /** True if the last search found no key with an expiry, and the policy evicts no others. */
  isExhausted = false;
  private readonly term: number;
  private policy: EvictionPolicy = 'noeviction';
  private hand: ScanPosition;
  private bytesToEvict = 0;
  /** The names of the keys whose eviction has been proposed but not applied, and their total size. */
  private readonly evicting = new Set<string>();
  private evictingBytes = 0;
  private entriesInFlight = 0;
  private searchAfterMs = Number.NEGATIVE_INFINITY;
  private isBusy = false;

  constructor(
    private readonly env: Env,
    readonly slot: NodeSlot,
  ) {
    this.term = slot.raft.term;
    this.hand = slot.state.order.firstPosition;
    this.usage = new SlotUsage(slot.state.order);
    slot.state.usage = this.usage;
    if (slot.state.keys === 0) this.usage.onCleared();
  }

  /** False once the replica has lost its leadership, or has switched its state, as in a split. */
  get isCurrent(): boolean {
    const { slot } = this;
    return slot.state.usage === this.usage && slot.isLeader && slot.raft.term === this.term && !slot.isClosed;
  }

  stop(): void {
    if (this.slot.state.usage === this.usage) this.slot.state.usage = undefined;
  }

  /** Replaces the previous request. `bytes` includes the evictions that are still in flight. */
  request(policy: EvictionPolicy, bytes: number): void {
    if (policy !== this.policy) {
      this.isExhausted = false;
      this.searchAfterMs = Number.NEGATIVE_INFINITY;
    }
    this.policy = policy;
    this.bytesToEvict = policy === 'noeviction' ? 0 : bytes - this.evictingBytes;
    this.resume();
  }

  private resume(): void {
    if (this.isBusy || (this.usage.isMeasured && this.bytesToEvict <= 0)) return;
    this.isBusy = true;
    this.work()
      .catch((error) => this.isCurrent && this.slot.unreadable.onReadFailed(error))
      .finally(() => {
        this.isBusy = false;
      });
  }

  private async work(): Promise<void> {
    const { env, usage } = this;
    while (this.isCurrent && usage.unmeasuredFrom !== undefined) {
      await this.sweep(usage.unmeasuredFrom, ({ keys, next }) => {
        for (const { bytes } of keys) usage.bytes += bytes;
        usage.keys += keys.length;
        usage.unmeasuredFrom = next;
      });
      await pause(env, MEASURE_PAUSE_MS);
    }
    while (
      this.mayEvict &&
      this.entriesInFlight < ENTRIES_IN_FLIGHT_MAX &&
      env.monotonicMs() >= this.searchAfterMs
    ) {
      const { policy } = this;
      const startedMs = env.monotonicMs();
      const sample = await this.sample();
      if (!this.mayEvict || policy !== this.policy) return;
      this.isExhausted = this.evictsOnlyVolatile && sample.length === 0 && this.evicting.size === 0;
      if (sample.length > 0) this.evict(this.chooseVictims(sample));
      else {
        const pauseMs = Math.max(
          EXHAUSTED_PAUSE_FACTOR * (env.monotonicMs() - startedMs),
          EXHAUSTED_PAUSE_MS_MIN,
        );
        this.searchAfterMs = env.monotonicMs() + pauseMs;
      }
    }
  }

  private get mayEvict(): boolean {
    return this.bytesToEvict > 0 && this.isCurrent;
  }

  private get evictsOnlyVolatile(): boolean {
    return this.policy.startsWith('volatile');
  }

  /** Advances the hand until it has found enough keys that may be evicted, or has passed every key. */
  private async sample(): Promise<readonly SweptKey[]> {
    const { state } = this.slot;
    if (this.evictsOnlyVolatile && state.expiry.nextMs === Number.POSITIVE_INFINITY) return [];
    const sample = new Map<string, SweptKey>();
    let [passed, wraps] = [0, 0];
    while (this.mayEvict && sample.size < KEYS_PER_SWEEP / 2 && passed < state.keys && wraps < 2)
      await this.sweep(this.hand, ({ keys, next }) => {
        for (const key of keys)
          if ((key.expireAtMs !== undefined || !this.evictsOnlyVolatile) && !this.evicting.has(key.name))
            sample.set(key.name, key);
        passed += keys.length;
        if (next === undefined) wraps++;
        this.hand = next ?? state.order.firstPosition;
      });
    return [...sample.values()].filter(({ name }) => !this.slot.unreadable.has(name));
  }

  private sweep(from: ScanPosition, onBatch: (batch: SweptBatch) => void): Promise<void> {
    return sweepKeys(this.slot.state, from, KEYS_PER_SWEEP, onBatch);
  }

  private chooseVictims(sample: readonly SweptKey[]): readonly SweptKey[] {
    const ranked = sample.map((key) => ({ key, coldness: this.coldness(key) }));
    ranked.sort((a, b) => b.coldness - a.coldness);
    const victims: SweptKey[] = [];
    let nameBytes = 0;
    for (const { key } of ranked.slice(0, Math.ceil(sample.length / SAMPLES_PER_EVICTION))) {
      if (this.bytesToEvict <= 0 || nameBytes >= NAME_BYTES_PER_ENTRY_MAX) break;
      victims.push(key);
      nameBytes += key.name.length;
      this.bytesToEvict -= key.bytes;
    }
    return victims;
  }

  private coldness({ name, expireAtMs = 0 }: SweptKey): number {
    if (this.policy === 'volatile-ttl') return -expireAtMs;
    return this.usage.accesses?.coldness(name) ?? this.env.random.float();
  }

  /** The outcome is ignored. If the keys remain, so does the excess, and the next request covers it. */
  private evict(victims: readonly SweptKey[]): void {
    const { env, slot } = this;
    const bytes = victims.reduce((sum, key) => sum + key.bytes, 0);
    for (const { name } of victims) this.evicting.add(name);
    this.evictingBytes += bytes;
    this.entriesInFlight++;
    const keys = victims.map(({ name }) => fromKeyName(name));
    const body = internalBatch({ kind: 'evict', keys, onlyVolatile: this.evictsOnlyVolatile });
    const deadlineMs = env.monotonicMs() + slot.settings.requestTimeoutMs;
    const done = (): void => {
      for (const { name } of victims) this.evicting.delete(name);
      this.evictingBytes -= bytes;
      this.entriesInFlight--;
      env.defer(() => this.resume());
    };
    slot.execute(
      { session: 'eviction', kind: 'write', allowFollowerRead: false, body, deadlineMs, done },
      this.term,
    );
  }
}
