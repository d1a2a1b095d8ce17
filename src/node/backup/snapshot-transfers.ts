/**
 * Makes the copy of a slot's state resumable, because a slot can hold gigabytes. When a stream breaks, the node keeps
 * its view open for a while. A view cannot be read twice, so the node also keeps the chunks that were in flight.
 */

import type { SnapshotPart, SnapshotRead } from '../../cluster/log-copies.js';
import { NotReadable } from '../../rpc/services/backup-service.js';
import type { Env, Timer } from '../../runtime/env.js';
import { Reservation } from '../../runtime/memory/account.js';

/** Covers the pack that a backup is assembling, and the buffers of the connection. */
const RECENT_BYTES_MAX = 24 * 1024 * 1024;
/** An open view slows down the slot's checkpoints, and takes disk space. */
const INTERRUPTED_MS_MAX = 300_000;
/** Beyond this number, a new transfer ends an interrupted one. */
const TRANSFERS_MAX = 3;

type Parts = AsyncGenerator<SnapshotPart, void>;

class Transfer {
  /** Stands for the only stream that may continue. Undefined while the transfer is interrupted. */
  reader: object | undefined;
  expiry: Timer | undefined;
  private readonly recent: Buffer[] = [];
  private startOffset = 0;
  private endOffset = 0;
  private reading: Promise<boolean> | undefined;

  constructor(
    readonly header: SnapshotPart,
    readonly parts: Parts,
    readonly memory: Reservation,
  ) {}

  has(offset: number): boolean {
    return this.startOffset <= offset && offset <= this.endOffset;
  }

  /** Returns undefined at the end of the rows. */
  async rowsAt(offset: number): Promise<Buffer | undefined> {
    if (offset === this.endOffset) {
      this.reading ??= this.readChunk();
      if (!(await this.reading)) return undefined;
    }
    let start = this.endOffset;
    for (let at = this.recent.length - 1; ; at--) {
      start -= this.recent[at]!.length;
      if (start <= offset) return this.recent[at]!.subarray(offset - start);
    }
  }

  /** After the end or a failure, `reading` keeps that outcome. */
  private async readChunk(): Promise<boolean> {
    const { done, value } = await this.parts.next();
    if (done) return false;
    this.recent.push(value.rows!);
    this.endOffset += value.rows!.length;
    while (this.endOffset - this.startOffset > RECENT_BYTES_MAX)
      this.startOffset += this.recent.shift()!.length;
    this.memory.resize(this.endOffset - this.startOffset);
    this.reading = undefined;
    return true;
  }
}

export class SnapshotTransfers {
  private readonly transfers = new Map<string, Transfer>();

  /** `open` yields a header, and then rows. */
  constructor(
    private readonly env: Pick<Env, 'after' | 'memory'>,
    private readonly open: (groupId: number) => Parts,
    private readonly interruptedMsMax = INTERRUPTED_MS_MAX,
  ) {}

  async *read({ groupId, transferId, offset: startOffset }: SnapshotRead): Parts {
    const transfer =
      startOffset === 0 ? await this.start(groupId, transferId) : this.transfers.get(transferId);
    if (!transfer?.has(startOffset))
      throw new NotReadable('gone', 'the interrupted snapshot is no longer available');
    const reader = {};
    let isInterrupted = true;
    transfer.reader = reader;
    transfer.expiry?.cancel();
    try {
      yield transfer.header;
      for (let offset = startOffset; transfer.reader === reader;) {
        isInterrupted = false;
        const rows = await transfer.rowsAt(offset);
        if (rows === undefined) return;
        isInterrupted = true;
        offset += rows.length;
        yield { rows };
      }
      throw new NotReadable('elsewhere', 'another backup has resumed the snapshot');
    } finally {
      if (transfer.reader === reader)
        this.suspend(transferId, transfer, isInterrupted ? this.interruptedMsMax : 0);
    }
  }

  private async start(groupId: number, transferId: string): Promise<Transfer> {
    for (const [id, { reader }] of this.transfers)
      if (reader === undefined && this.transfers.size >= TRANSFERS_MAX) this.end(id);
    const parts = this.open(groupId);
    const { done, value } = await parts.next();
    if (done) throw new NotReadable('elsewhere', 'the slot has no checkpoint yet');
    const transfer = new Transfer(value, parts, new Reservation(this.env.memory.snapshots));
    transfer.reader = this;
    this.transfers.set(transferId, transfer);
    return transfer;
  }

  private suspend(transferId: string, transfer: Transfer, forMs: number): void {
    transfer.reader = undefined;
    transfer.expiry = this.env.after(forMs, () => this.end(transferId));
  }

  private end(transferId: string): void {
    const transfer = this.transfers.get(transferId);
    this.transfers.delete(transferId);
    transfer?.expiry?.cancel();
    transfer?.parts
      .return()
      .catch(() => {})
      .then(() => transfer.memory.release());
  }
}
