/**
 * When and how often the keys of one table were used, as far as this node knows. It is not part of the replicated
 * state, so a read causes no write.
 *
 * It is a set-associative cache that is indexed by the hash of a key's name. When it cannot grow, it forgets the
 * coldest keys, and a key without an entry counts as unused since the history began. Nodes exchange ages instead of
 * times, so their clocks need not agree.
 */
import type { EvictionPolicy } from '../../../cluster/table-limit.js';
import type { Env } from '../../../runtime/env.js';
import { invariant } from '../../../util/assert.js';
import type { ByteReader, ByteWriter } from '../../../util/bytes.js';
import type { KeyAccess } from '../../model/txn.js';

const WAYS = 16;
const ENTRY_BYTES = 9;
const ENTRIES_MIN = 1 << 10;
/** Bounds the time for which growing blocks the event loop. */
const ENTRIES_MAX = 1 << 23;
const ENTRIES_PER_KEY = 2;
const TICK_MS = 100;
/** A younger log entry counts as current, so that the commit latency does not reorder the uses of a key. */
const ENTRY_AGE_MS_MIN = 1000;
/** About three years. */
const AGE_TICKS_MAX = 2 ** 30;
/** The frequency is Redis' logarithmic counter, with its default settings. */
const COUNT_INITIAL = 5;
const COUNT_MAX = 255;
const LOG_FACTOR = 10;
const TICKS_PER_DECAY = 60_000 / TICK_MS;

export class AccessHistory {
  policy: EvictionPolicy = 'noeviction';
  /** The history grows only as far as this many keys require, so that entries of flushed keys are replaced. */
  expectedKeys = 0;
  hasChanged = false;
  /** The age of the log entry that is being applied. A replica that catches up must not take its writes for recent. */
  entryAgeMs = 0;
  /** What RESTORE and RENAME have specified for keys that they have not committed yet. */
  readonly restored = new Map<string, Partial<KeyAccess>>();
  /** 0 marks a free entry. */
  hashes = new Uint32Array(0);
  private ticks = new Int32Array(0);
  private counts = new Uint8Array(0);
  private startTick = 0;
  private readonly originMs: number;

  constructor(
    private readonly env: Pick<Env, 'cachedMonotonicMs' | 'memory' | 'random'>,
    /** Called for each use that the other replicas do not see in the log. */
    private readonly onUnloggedUse: (hash: number, key: Buffer) => void,
  ) {
    this.originMs = env.cachedMonotonicMs();
    this.resize(ENTRIES_MIN);
  }

  close(): void {
    this.resize(0);
  }

  onUsed(name: string, key: Buffer, isLogged: boolean): void {
    if (this.tracksWritesOnly) return;
    const hash = hashName(name);
    const at = this.find(hash);
    if (this.isNewerThanEntry(at)) return;
    let count = this.countAt(at, this.entryAge);
    if (this.tracksFrequency && count < COUNT_MAX)
      count += Number(this.env.random.float() * ((count - COUNT_INITIAL) * LOG_FACTOR + 1) < 1);
    this.put(hash, this.entryAge, count, at);
    if (!isLogged) this.onUnloggedUse(hash, key);
  }

  onWritten(name: string, isNew: boolean): void {
    if (isNew) this.expectedKeys++;
    const restored = this.restored.get(name);
    if (restored !== undefined) this.restored.delete(name);
    else if (!isNew && !this.tracksWritesOnly) return;
    const idleMs = this.tracksFrequency ? 0 : (restored?.idleMs ?? 0);
    const hash = hashName(name);
    const at = this.find(hash);
    if (this.isNewerThanEntry(at)) return;
    this.put(hash, this.entryAge + Math.ceil(idleMs / TICK_MS), restored?.frequency ?? COUNT_INITIAL, at);
  }

  onDeleted(name: string): void {
    const at = this.find(hashName(name));
    if (at >= 0 && !this.isNewerThanEntry(at)) this.hashes[at] = 0;
  }

  get(name: string): KeyAccess {
    const at = this.find(hashName(name));
    return {
      idleMs: this.ageAt(at) * TICK_MS,
      frequency: this.tracksFrequency ? this.countAt(at) : undefined,
    };
  }

  /** Returns a whole number that is higher for a key that should be evicted sooner. It is comparable between nodes. */
  coldness(name: string): number {
    return this.coldnessAt(this.find(hashName(name)));
  }

  /**
   * Writes `varint expectedKeys | varint ageOfHistory`, and
   * `u32 hash | varint age | u8 count` for each hash that has an entry.
   */
  encode(out: ByteWriter, hashes: Iterable<number>): ByteWriter {
    out.varint(Math.ceil(this.expectedKeys)).varint(this.ageAt(-1));
    for (const hash of hashes) {
      const at = hash === 0 ? -1 : this.find(hash);
      if (at >= 0) out.u32(hash).varint(this.ageAt(at)).u8(this.counts[at]!);
    }
    return out;
  }

  /** Merges what `encode` wrote `delayMs` ago. The warmer value wins, so order and repetition do not matter. */
  merge(input: ByteReader, delayMs: number): void {
    const readAge = (): number => input.varint() + Math.floor(delayMs / TICK_MS);
    this.expectedKeys = Math.max(this.expectedKeys, input.varint());
    this.startTick = Math.min(this.startTick, this.now - readAge());
    while (input.remaining > 0) {
      const [hash, age, count] = [input.u32(), readAge(), input.u8()];
      const at = this.find(hash);
      if (at < 0) {
        this.put(hash, age, count, at);
        continue;
      }
      const newerAge = Math.min(age, this.ageAt(at));
      const currentCount = Math.max(count - this.decay(age), this.counts[at]! - this.decay(this.ageAt(at)));
      this.put(hash, newerAge, currentCount + this.decay(newerAge), at);
    }
  }

  private get tracksFrequency(): boolean {
    return this.policy === 'allkeys-lfu' || this.policy === 'volatile-lfu';
  }

  private get tracksWritesOnly(): boolean {
    return this.policy === 'allkeys-lrm' || this.policy === 'volatile-lrm';
  }

  private get now(): number {
    return Math.floor((this.env.cachedMonotonicMs() - this.originMs) / TICK_MS);
  }

  private get entryAge(): number {
    return this.entryAgeMs < ENTRY_AGE_MS_MIN ? 0 : Math.floor(this.entryAgeMs / TICK_MS);
  }

  /** A saved history, or that of a peer, may be ahead of the log. */
  private isNewerThanEntry(at: number): boolean {
    return at >= 0 && this.ageAt(at) < this.entryAge;
  }

  private ageAt(at: number): number {
    return Math.min(this.now - (at < 0 ? this.startTick : this.ticks[at]!), AGE_TICKS_MAX);
  }

  /** Returns the counter as it was `age` ticks ago. */
  private countAt(at: number, age = 0): number {
    const decay = Math.max(0, this.decay(this.ageAt(at)) - (age && this.decay(age)));
    return Math.max(0, (at < 0 ? COUNT_INITIAL : this.counts[at]!) - decay);
  }

  /** A counter loses one at every full minute. */
  private decay(age: number): number {
    const { now } = this;
    return Math.floor(now / TICKS_PER_DECAY) - Math.floor((now - age) / TICKS_PER_DECAY);
  }

  private coldnessAt(at: number): number {
    return this.ageAt(at) + (this.tracksFrequency ? (COUNT_MAX - this.countAt(at)) * AGE_TICKS_MAX : 0);
  }

  private firstWay(hash: number): number {
    return hash & (this.hashes.length - WAYS);
  }

  /** Returns the index of `wanted` in the set of `hash`, or -1. */
  private find(hash: number, wanted = hash): number {
    const first = this.firstWay(hash);
    for (let at = first; at < first + WAYS; at++) if (this.hashes[at] === wanted) return at;
    return -1;
  }

  private put(hash: number, age: number, count: number, found = this.find(hash)): void {
    // A cross-slot transaction may outlive the history.
    if (this.hashes.length === 0) return;
    const at = found < 0 ? this.allocate(hash) : found;
    this.hashes[at] = hash;
    this.ticks[at] = this.now - Math.min(age, AGE_TICKS_MAX);
    this.counts[at] = count;
    this.hasChanged = true;
  }

  private allocate(hash: number): number {
    const free = this.find(hash, 0);
    if (free >= 0) return free;
    const { length } = this.hashes;
    const isTooSmall = length < Math.min(this.expectedKeys * ENTRIES_PER_KEY, ENTRIES_MAX);
    if (isTooSmall && this.env.memory.accessHistory.hasRoom(length * ENTRY_BYTES)) {
      this.resize(2 * length);
      return this.allocate(hash);
    }
    const first = this.firstWay(hash);
    let coldest = first;
    for (let at = first + 1; at < first + WAYS; at++)
      if (this.coldnessAt(at) > this.coldnessAt(coldest)) coldest = at;
    return coldest;
  }

  private resize(length: number): void {
    const { hashes, ticks, counts } = this;
    invariant(length === 0 || length > hashes.length, 'an access history cannot shrink', { length });
    this.env.memory.accessHistory.add((length - hashes.length) * ENTRY_BYTES);
    this.hashes = new Uint32Array(length);
    this.ticks = new Int32Array(length);
    this.counts = new Uint8Array(length);
    // Each set is divided between two new ones, so an entry can keep its way.
    for (let from = 0; from < Math.min(hashes.length, length); from++) {
      if (hashes[from] === 0) continue;
      const to = this.firstWay(hashes[from]!) + (from % WAYS);
      this.hashes[to] = hashes[from]!;
      this.ticks[to] = ticks[from]!;
      this.counts[to] = counts[from]!;
    }
  }
}

/** FNV-1a with MurmurHash3's finalizer. It is never 0. Nodes exchange and store these hashes. */
export function hashName(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0 || 1;
}
