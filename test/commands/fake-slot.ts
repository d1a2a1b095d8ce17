/**
 * An in-memory slot with injectable page faults. It provides the `View` and `Txn` on which command handlers
 * are tested.
 *
 * It implements the contract of slot/model/txn.ts (hash order, expiry by slot time, and writes that apply
 * only on commit), but has no buffer pool or log. Each attempt works on a copy of the committed state. An
 * injected fault throws `PageFault` once, at the chosen access.
 */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import {
  type KeyRecord,
  PageFault,
  type ScanPage,
  type ScanRange,
  type Txn,
  type WriteContext,
} from '../../src/slot/model/txn.js';
import { hasExpired } from '../../src/slot/state/keyspace.js';
import { expiryOf } from '../../src/slot/state/pool/cached-record.js';
import { WithHandles } from '../slot/with-handles.js';

export class FakeSlot {
  /** The committed records by key (as latin1). Expired records remain until a write replaces them. */
  records: ReadonlyMap<string, KeyRecord> = new Map();
  private internals: ReadonlyMap<string, Buffer> = new Map();
  nowMs: number;
  /** The feature level of entries. */
  featureLevel = FEATURE_LEVEL;
  /** The number of faults injected so far. */
  faults = 0;

  constructor(nowMs: number) {
    this.nowMs = nowMs;
  }

  begin(faultAt?: number): FakeTxn {
    const onAccess = (access: number, key: Buffer): void => {
      if (access !== faultAt) return;
      this.faults++;
      throw new PageFault([{ kind: 'record', key }]);
    };
    const txn = new FakeTxn(this.records, this.nowMs, onAccess, new Map(this.internals));
    txn.featureLevel = this.featureLevel;
    return txn;
  }

  commit(txn: FakeTxn): void {
    this.records = txn.result();
    this.internals = txn.internals;
  }

  context(): WriteContext {
    return { nowMs: this.nowMs, random: seededRandom(7, 7), index: 42, featureLevel: this.featureLevel };
  }

  /** Returns the unexpired keys and their records in key order, for comparing two states. */
  contents(): readonly (readonly [string, KeyRecord])[] {
    return [...this.records]
      .filter(([, record]) => !hasExpired(expiryOf(record), this.nowMs))
      .sort(([one], [other]) => (one < other ? -1 : 1));
  }
}

export class FakeTxn extends WithHandles implements Txn {
  private records: Map<string, KeyRecord>;
  private accesses = 0;

  constructor(
    committed: ReadonlyMap<string, KeyRecord>,
    readonly nowMs: number,
    private readonly onAccess: (access: number, key: Buffer) => void,
    internals: Map<string, Buffer>,
  ) {
    super(internals);
    this.records = new Map(committed);
  }

  savepoint() {
    const records = new Map(this.records);
    const internals = new Map(this.internals);
    const rollBack = () => {
      this.records = records;
      this.internals.clear();
      for (const [name, value] of internals) this.internals.set(name, value);
    };
    return { rollBack, release() {} };
  }

  result(): ReadonlyMap<string, KeyRecord> {
    return new Map(this.records);
  }

  get(key: Buffer): KeyRecord | undefined {
    this.access(key);
    return this.live(key);
  }

  prefetch(keys: readonly Buffer[]): void {
    this.access(keys[0]!);
  }

  watch(): string {
    return '1:0';
  }

  size(): number {
    return this.ordered().length;
  }

  readonly isByRange = false;

  cursorForName(): never {
    throw new Error('the fake slot does not support cursors of range-partitioned tables');
  }

  nameForCursor(): undefined {}

  scan({ from, count }: ScanRange): ScanPage {
    this.access(Buffer.alloc(0));
    const remaining = this.ordered().filter(({ position }) => position >= (from as number));
    let end = Math.min(count, remaining.length);
    while (end > 0 && end < remaining.length && remaining[end]!.position === remaining[end - 1]!.position)
      end++;
    return { keys: remaining.slice(0, end), next: remaining[end]?.position };
  }

  put(key: Buffer, record: KeyRecord): void {
    this.access(key);
    this.records.set(key.toString('latin1'), record);
  }

  delete(key: Buffer): boolean {
    this.access(key);
    const found = this.live(key) !== undefined;
    this.records.delete(key.toString('latin1'));
    return found;
  }

  publish(): void {}

  trackChanges(): undefined {}

  clear(): void {
    this.access(Buffer.alloc(0));
    this.records.clear();
  }

  private live(key: Buffer): KeyRecord | undefined {
    const record = this.records.get(key.toString('latin1'));
    return hasExpired(expiryOf(record), this.nowMs) ? undefined : record;
  }

  private ordered() {
    return [...this.records]
      .filter(([, record]) => !hasExpired(expiryOf(record), this.nowMs))
      .map(([name, { kind }]) => ({ key: Buffer.from(name, 'latin1'), kind }))
      .map((entry) => ({ ...entry, position: positionOf(entry.key) }))
      .sort((one, other) => one.position - other.position || Buffer.compare(one.key, other.key));
  }

  private access(key: Buffer): void {
    this.onAccess(this.accesses++, key);
  }
}

/** Returns a key's scan position. Any 32-bit hash works after hash14; this one is FNV-1a. */
export function positionOf(key: Buffer): number {
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash14(key) * 4294967296 + (hash >>> 0);
}
