/**
 * Limits what one batch buffers, so that a script that writes without end fails before the node runs out of memory.
 *
 * A write may replace an earlier one, so the bytes written are only an upper bound. The buffers are measured whenever that
 * bound has grown by a fixed share, which takes amortized constant time.
 */
import { error } from '../../resp/reply.js';
import { type MemoryAccount, Reservation } from '../../runtime/memory/account.js';
import type { Argv } from '../../slot/model/state-machine.js';
import type { KeyRecord, Notice } from '../../slot/model/txn.js';
import { cachedBytes } from '../../slot/state/pool/cached-record.js';
import { pageSize } from '../../slot/tree/page.js';
import type { TreePage } from '../../slot/tree/tree.js';
import { sumOf } from '../../util/lists.js';
import { Refused } from './participant.js';

/** Measuring, encoding or rolling back more than this would block the event loop for too long. */
const BATCH_MEMORY_BYTES_MAX = 512 << 20;
const UNMEASURED = { bytesMin: 1 << 20, share: 1 / 4 };
/** The approximate memory of a small object or buffer, with the entry that refers to it. */
const OBJECT_BYTES = 128;
const TOO_LARGE = error(
  'OOM the script or transaction has read or changed too much data at once, and had no effect',
);

export interface Buffering {
  /** Never decreases. */
  readonly addedBytes: number;
  measureBytes(): number;
}

/** A transaction that is not the first of its batch tries again in the next one. */
export class BatchFull extends Refused {}

export class BatchMemory {
  private readonly reservation: Reservation;
  private addedAtMeasurement = 0;

  constructor(
    private readonly account: MemoryAccount,
    private readonly txns: ReadonlyMap<number, Buffering>,
  ) {
    this.reservation = new Reservation(account);
  }

  /** Throws `BatchFull` if the buffers are too large. */
  check(): void {
    const { account, reservation } = this;
    const txns = [...this.txns.values()];
    const added = sumOf(txns, ({ addedBytes }) => addedBytes);
    if (added - this.addedAtMeasurement < UNMEASURED.bytesMin + UNMEASURED.share * reservation.bytes) return;
    this.addedAtMeasurement = added;
    const bytes = Math.ceil(sumOf(txns, (txn) => txn.measureBytes()));
    if (bytes > BATCH_MEMORY_BYTES_MAX) throw new BatchFull(TOO_LARGE);
    const growth = bytes - reservation.bytes;
    if (growth > 0 && !account.hasRoom(growth)) throw new BatchFull(error(account.reject()));
    reservation.resize(bytes);
  }

  release(): void {
    this.reservation.release();
  }
}

export function nameBytes(name: string): number {
  return OBJECT_BYTES + name.length;
}

export function recordBytes(name: string, record: KeyRecord | undefined): number {
  return record === undefined ? 2 * nameBytes(name) : cachedBytes({ name, record });
}

export function pageBytes(page: TreePage | undefined): number {
  return page === undefined ? OBJECT_BYTES : 4 * OBJECT_BYTES + 2 * pageSize(page);
}

export function effectBytes(argv: Argv): number {
  let bytes = OBJECT_BYTES;
  for (const { length } of argv) bytes += OBJECT_BYTES + length;
  return bytes;
}

export function noticeBytes(notice: Notice): number {
  return (
    3 * OBJECT_BYTES + ('event' in notice ? notice.key.length : notice.channel.length + notice.payload.length)
  );
}
