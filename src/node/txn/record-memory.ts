/**
 * Limits the memory for the records that the cross-slot transactions of a node hold. A record has up to about 64 KiB, but
 * its size is known only when it arrives. The transactions therefore share a quota of keys that they may fetch at once.
 * One whose share covers all its keys is not charged. Any other fetches them in batches, and is charged for their size.
 *
 * A transaction waits only while it holds no locks, so waiting cannot deadlock.
 */
import type { Env } from '../../runtime/env.js';
import { type MemoryAccount, OutOfMemory, Reservation } from '../../runtime/memory/account.js';
import { Semaphore } from '../../runtime/semaphore.js';
import { sumOf } from '../../util/lists.js';
import type { LocksByGroup } from '../routing/dist-txn.js';

/** A record is held in its encoded form, in its decoded form, and possibly in a changed version. */
const COPIES_PER_RECORD = 3;
const BYTES_PER_KEY_MAX = COPIES_PER_RECORD * 65_536;
/** A transaction waits for the minimum, and gets more only from the first half of the quota. */
const SHARE_KEYS = { min: 64, max: 1024 };
const LARGE_TXNS_MAX = 4096;

/** What the transactions of a node share. */
export class RecordQuota {
  readonly keys: Semaphore;
  /** A transaction that may be charged holds one unit, or all of them to have the account to itself. */
  readonly largeTxns: Semaphore;

  constructor(
    env: Pick<Env, 'after' | 'monotonicMs'>,
    readonly account: MemoryAccount,
  ) {
    this.keys = new Semaphore(env, () => Math.floor(account.limitBytes / BYTES_PER_KEY_MAX));
    this.largeTxns = new Semaphore(env, () => LARGE_TXNS_MAX);
  }
}

/** The records may fit once other transactions have ended. The next `acquire` waits for that. */
export class MemoryContended extends Error {
  override readonly name = 'MemoryContended';
}

/** The part of one transaction. */
export class RecordMemory {
  /** The number of keys that the transaction may fetch at once. */
  shareKeys = 0;
  /** Whether the share covers all the keys. */
  fitsAtOnce = true;
  private largeTxnUnits = 0;
  private wasContended = false;
  private readonly reservation: Reservation;

  constructor(private readonly quota: RecordQuota) {
    this.reservation = new Reservation(quota.account);
  }

  /** Starts over with a new share. Resolves with false if there is none by the deadline. */
  async acquire(locks: LocksByGroup, deadlineMs: number): Promise<boolean> {
    this.release();
    const { keys, largeTxns } = this.quota;
    const keyCount = sumOf([...locks.values()], ({ size }) => size);
    if (keyCount > SHARE_KEYS.min) {
      const units = this.wasContended ? LARGE_TXNS_MAX : 1;
      if (!(await largeTxns.acquire(units, deadlineMs))) return false;
      this.largeTxnUnits = units;
    }
    const minimum = Math.min(keyCount, SHARE_KEYS.min);
    if (!(await keys.acquire(minimum, deadlineMs))) return false;
    const spare = Math.floor(keys.capacity() / 2) - keys.heldUnits;
    const extra = Math.min(Math.min(keyCount, SHARE_KEYS.max) - minimum, spare);
    this.shareKeys = minimum + (extra > 0 && keys.tryAcquire(extra) ? extra : 0);
    this.fitsAtOnce = this.shareKeys === keyCount;
    return true;
  }

  /** Throws `MemoryContended` or `OutOfMemory`. A transaction that is alone may use what the parent account has left. */
  charge(recordBytes: number): void {
    const { reservation } = this;
    const { account } = reservation;
    const bytes = COPIES_PER_RECORD * recordBytes;
    if (bytes > 0 && !account.hasRoom(bytes)) {
      if (account.usedBytes > reservation.bytes) {
        // Releasing at once lets another transaction of the same event loop iteration go on.
        this.release();
        this.wasContended = true;
        throw new MemoryContended();
      }
      if (!account.parent?.hasRoom(bytes)) throw new OutOfMemory(account.reject());
    }
    reservation.resize(reservation.bytes + bytes);
  }

  release(): void {
    this.reservation.release();
    this.quota.keys.release(this.shareKeys);
    this.quota.largeTxns.release(this.largeTxnUnits);
    this.shareKeys = 0;
    this.largeTxnUnits = 0;
  }
}
