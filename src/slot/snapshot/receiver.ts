/**
 * Receives one snapshot: its rows go under a state id of their own, which is garbage until it is installed.
 *
 * The garbage row of that id is on disk, synced, before the first row; however the transfer ends, also by a crash, the
 * rows are found and removed. Each chunk is one synced batch (an unsynced one may vanish although a later one stays) and is
 * acknowledged when it is on disk. When the last is, and count and checksum are right, the meta row makes the state whole,
 * and it is installed in a turn of its own between two rounds of checkpoints (install.ts).
 *
 * The transfer ends if a chunk comes out of order, or no message comes for too long. One step is worked on at a
 * time; what waits is bounded, as the sender's window is.
 */

import type { Env, Timer } from '../../runtime/env.js';
import { isCorruption } from '../../storage/corruption.js';
import { DiskFull } from '../../storage/disk-full.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import { invariant } from '../../util/assert.js';
import { FormatError } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';
import type { Checkpointer } from '../checkpoint/checkpointer.js';
import { keyInState, metaKey } from '../model/key-encoding.js';
import { loadResidentState } from '../state/pool/resident.js';
import { encodeMeta } from '../state/record-codec.js';
import type { SnapshotAck, SnapshotBegin, SnapshotMessage } from './codec.js';
import type { InstallOutcome, ReceivedSnapshot } from './install.js';
import { RowAssembler } from './row-stream.js';

export interface SnapshotReceiverDeps {
  readonly env: Env;
  readonly engine: Engine;
  readonly checkpointer: Checkpointer;
  readonly silenceMs: number;
  readonly begin: SnapshotBegin;
  readonly sendAck: (ack: SnapshotAck) => void;
  readonly diskLow: () => boolean;
  /** Installs the snapshot. */
  readonly install: (snapshot: ReceivedSnapshot) => Promise<InstallOutcome>;
}

/** Most chunks that wait to be written; a sender's window is smaller. */
export const RECEIVED_CHUNKS_MAX = 64;
/** Checks within each `silenceMs`: for a silent sender or, during the installation, to send it a sign of life. */
const CHECKS_PER_TIMEOUT = 4;

export class SnapshotReceiver {
  bytes = 0;
  /** Why the transfer ended without an installation; empty until then. */
  reason = '';
  private stateId = 0;
  private readonly rows = new RowAssembler();
  /** The newest chunk that arrived, and the newest on disk. */
  private sequence = 0;
  private written = 0;
  private complete = false;
  private installing = false;
  /** True when the next start will install the state: no checkpoint of this process may clear it. */
  private isDeferredToRestart = false;
  private lastMessageMs: number;
  private work: Promise<void> = Promise.resolve();
  private timeoutTimer: Timer | undefined;
  private finish: (installed: boolean) => void = () => {};

  constructor(private readonly deps: SnapshotReceiverDeps) {
    this.lastMessageMs = deps.env.monotonicMs();
  }

  get transferId(): string {
    return this.deps.begin.transferId;
  }

  /** True when the state is complete and being installed: the transfer can't be stopped any more. */
  get isInstalling(): boolean {
    return this.installing;
  }

  /** Resolves with true when the snapshot is installed. Rejects when the engine failed. After a failure the id is garbage for the checkpointer to clear. */
  async run(): Promise<boolean> {
    const finished = new Promise<boolean>((resolve) => {
      this.finish = resolve;
    });
    this.scheduleTimeoutCheck();
    this.enqueue(() => this.reserve());
    const installed = await finished.finally(() => this.timeoutTimer?.cancel());
    // Wait for a write that is under way: it must not land after the state is cleared.
    await this.work;
    if (!this.isDeferredToRestart) this.deps.checkpointer.releaseState(this.stateId);
    return installed;
  }

  onMessage(message: SnapshotMessage): void {
    if (this.reason !== '' || this.installing) return;
    this.lastMessageMs = this.deps.env.monotonicMs();
    if (message.kind === 'cancel') this.cancel('canceled by the sender');
    if (message.kind === 'chunk') this.onChunk(message.sequence, message.bytes);
    if (message.kind === 'end') this.onEnd(message.sequence, message.rows, message.checksum);
  }

  cancel(reason: string): void {
    if (this.reason !== '' || this.installing) return;
    this.reason = reason;
    this.deps.sendAck({ kind: 'refused', transferId: this.transferId, reason });
    this.finish(false);
  }

  private onChunk(sequence: number, bytes: Buffer): void {
    const isNext = sequence === this.sequence + 1 && !this.complete;
    if (!isNext || sequence - this.written > RECEIVED_CHUNKS_MAX)
      return this.cancel(`unexpected chunk ${sequence} after chunk ${this.sequence}`);
    this.sequence = sequence;
    this.bytes += bytes.length;
    // Copied, as its message may be part of much larger memory.
    const copy = Buffer.from(bytes);
    this.enqueue(() => this.write(sequence, copy));
  }

  private onEnd(sequence: number, rows: number, checksum: number): void {
    if (sequence !== this.sequence || this.complete) return this.cancel('unexpected end message');
    this.complete = true;
    this.enqueue(() => this.finishRows(rows, checksum));
  }

  private async reserve(): Promise<void> {
    this.stateId = await this.deps.checkpointer.reserveState();
    this.acknowledge();
  }

  private async write(sequence: number, chunk: Buffer): Promise<void> {
    if (this.deps.diskLow()) return this.cancel('the disk is nearly full');
    const { stateId, written } = this;
    // Id 0 is the node's own area of the engine.
    invariant(stateId !== 0, 'snapshot rows were written before their state id was reserved', { sequence });
    invariant(sequence === written + 1, 'snapshot chunks were written out of order', { sequence, written });
    const batch = this.rows.add(chunk).map(({ key, value }): EngineWrite => {
      return { kind: 'put', key: keyInState(stateId, key), value };
    });
    if (batch.length > 0) await this.deps.engine.write(batch, { sync: true, whenFull: 'reject' });
    this.written = sequence;
    this.acknowledge();
  }

  private async finishRows(rows: number, checksum: number): Promise<void> {
    const { engine, begin } = this.deps;
    const isIntact = this.rows.isComplete && this.rows.rows === rows && this.rows.checksum === checksum;
    if (!isIntact)
      throw new FormatError(
        `snapshot row count or checksum mismatch: received ${plural(this.rows.rows, 'row')}, expected ${rows}`,
      );
    const { stateId, sequence, written } = this;
    invariant(written === sequence, 'snapshot was completed before its last chunk was written', {
      sequence,
      written,
    });
    const put = { kind: 'put', key: metaKey(stateId), value: encodeMeta(begin.meta) } as const;
    await engine.write([put], { sync: true, whenFull: 'reject' });
    const resident = await loadResidentState(engine, stateId);
    if (this.reason !== '') return;
    await this.installNow({ term: begin.term, stateId, meta: begin.meta, resident });
  }

  private async installNow(snapshot: ReceivedSnapshot): Promise<void> {
    this.installing = true;
    const outcome = await this.deps.checkpointer.exclusive(() => this.deps.install(snapshot));
    this.installing = false;
    this.isDeferredToRestart = outcome === 'left';
    if (outcome !== 'installed')
      return this.cancel(
        this.isDeferredToRestart ? 'installation deferred until the next startup' : 'no longer needed',
      );
    this.deps.sendAck({ kind: 'installed', transferId: this.transferId });
    this.finish(true);
  }

  private acknowledge(): void {
    if (this.reason !== '') return;
    this.deps.sendAck({ kind: 'written', transferId: this.transferId, sequence: this.written });
  }

  private enqueue(task: () => Promise<void>): void {
    this.work = this.work.then(async () => {
      if (this.reason !== '') return;
      try {
        await task();
      } catch (error) {
        if (!isTransferError(error)) throw error;
        this.cancel(error.message);
      }
    });
    // The end of the transfer awaits `work`, and sees the error.
    this.work.catch(() => this.finish(false));
  }

  private scheduleTimeoutCheck(): void {
    const { env, silenceMs } = this.deps;
    this.timeoutTimer = env.after(silenceMs / CHECKS_PER_TIMEOUT, () => {
      // The sender sends nothing while it waits for the installation. So this side sends acknowledgements to show that it is alive.
      if (this.complete) this.acknowledge();
      else if (env.monotonicMs() - this.lastMessageMs >= silenceMs)
        this.cancel('timed out waiting for the sender');
      this.scheduleTimeoutCheck();
    });
  }
}

/** Whether the error only ends the transfer: a malformed message, or a disk without room for the rest. */
function isTransferError(error: unknown): error is Error {
  return (
    error instanceof FormatError ||
    error instanceof DiskFull ||
    error instanceof EngineReopened ||
    isCorruption(error)
  );
}
