/**
 * Limits the memory for the records that the cross-slot transactions of a node hold. A record has up to about 64 KiB, but
 * its size is known only when it arrives. The transactions therefore share a quota of keys that they may fetch at once.
 * One whose share covers all its keys is not charged. Any other fetches them in batches, and is charged for their size.
 */
import { type MemoryAccount, OutOfMemory, Reservation, SMALL_BYTES } from '../../runtime/memory/account.js';
import { sumOf } from '../../util/lists.js';
import type { LocksByGroup } from '../routing/dist-txn.js';

/** A record is held in its encoded form, in its decoded form, and possibly in a changed version. */
const COPIES_PER_RECORD = 3;
const BYTES_PER_KEY_MAX = COPIES_PER_RECORD * 65_536;
/**
 * A transaction gets the minimum even if the quota is used up. It must not wait for a share, because those who hold the
 * quota may be waiting for a slot without a quorum.
 */
const SHARE_KEYS = { min: 8, max: 1024 };
/** While its records are small, a transaction doubles its batches up to this size, even beyond its share. */
const SMALL_RECORDS_BATCH_KEYS = 64;

/** The sum of the shares of a node's transactions. */
export interface RecordTotals {
  keys: number;
}

/** The records may fit once other transactions have ended. */
export class MemoryContended extends Error {
  override readonly name = 'MemoryContended';
}

/** The part of one transaction. */
export class RecordMemory {
  /** The number of keys that the transaction may fetch next. */
  batchKeys = 0;
  private shareKeys = 0;
  private keyCount = 0;
  private readonly reservation: Reservation;

  constructor(
    private readonly account: MemoryAccount,
    private readonly totals: RecordTotals,
  ) {
    this.reservation = new Reservation(account);
  }

  /** Starts over with a new share. Returns true if it covers all the keys. */
  acquire(locks: LocksByGroup): boolean {
    this.release();
    this.keyCount = sumOf([...locks.values()], ({ size }) => size);
    this.growShare();
    this.batchKeys = this.shareKeys;
    return this.shareKeys === this.keyCount;
  }

  private growShare(): void {
    const available = Math.floor(this.account.limitBytes / BYTES_PER_KEY_MAX) - this.totals.keys;
    const granted = Math.max(SHARE_KEYS.min, this.shareKeys + Math.max(0, available));
    const shareKeys = Math.min(this.keyCount, SHARE_KEYS.max, granted);
    this.totals.keys += shareKeys - this.shareKeys;
    this.shareKeys = shareKeys;
  }

  /**
   * Accounts for a batch. Throws `MemoryContended` or `OutOfMemory`. A transaction that has the account almost to itself
   * may use what the parent account has left.
   */
  charge(recordBytes: number): void {
    const { account, reservation } = this;
    const bytes = COPIES_PER_RECORD * recordBytes;
    const isSmall = reservation.bytes + bytes <= COPIES_PER_RECORD * SMALL_BYTES;
    if (bytes > 0 && !isSmall && !account.hasRoom(bytes)) {
      if (!account.admits(bytes, reservation.bytes)) {
        // Releasing at once lets another transaction of the same event loop iteration go on.
        this.release();
        throw new MemoryContended();
      }
      if (!account.parent?.hasRoom(bytes)) throw new OutOfMemory(account.reject());
    }
    reservation.resize(reservation.bytes + bytes);
    this.growShare();
    const grown = recordBytes <= SMALL_BYTES ? Math.min(2 * this.batchKeys, SMALL_RECORDS_BATCH_KEYS) : 0;
    this.batchKeys = Math.max(this.shareKeys, grown);
  }

  release(): void {
    this.totals.keys -= this.shareKeys;
    this.shareKeys = 0;
    this.reservation.release();
  }
}
