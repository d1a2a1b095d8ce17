/**
 * Receives one Raft snapshot. Its rows are written under a new state id, which is marked as garbage until the
 * snapshot is installed.
 *
 * A row is a key-value pair in the storage engine, and a *state id* is the key prefix of one version of a
 * replica's data. The new prefix leaves the replica's current data intact until the snapshot is complete. The
 * *meta row* holds a state's applied index and Raft configuration.
 *
 * The garbage marker is synced before the first row is written, so the rows are cleaned up however the
 * transfer ends, even after a crash. The chunks that have arrived are written as one synced batch (an unsynced batch
 * could be lost while a later one survives), and are then acknowledged. After the last chunk, if the row
 * count and checksum match, the meta row completes the state. The snapshot is then installed between two
 * checkpoint rounds (`slot/snapshot/install.ts`).
 *
 * The transfer is aborted if a chunk arrives out of order or the sender is silent for too long. The number
 * of queued chunks is limited.
 */

import type { Env, Timer } from '../../runtime/env.js';
import { isCorruption } from '../../storage/corruption.js';
import { DiskFull } from '../../storage/disk-full.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import { invariant } from '../../util/assert.js';
import { copyIfSmallSlice, FormatError } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';
import type { Checkpointer } from '../checkpoint/checkpointer.js';
import { keyInState, metaKey } from '../model/key-encoding.js';
import { loadResidentState } from '../state/pool/resident.js';
import { encodeMeta } from '../state/record-codec.js';
import type { SnapshotAck, SnapshotBegin, SnapshotMessage } from './codec.js';
import { SNAPSHOT_CHUNK_BYTES_MAX } from './codec.js';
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

/** Maximum number of chunks waiting to be written. A sender's window is smaller than this. */
export const RECEIVED_CHUNKS_MAX = 64;
/**
 * Number of timer checks per `silenceMs`. Each check detects a silent sender or, during a write or the installation,
 * sends it a keepalive.
 */
const CHECKS_PER_TIMEOUT = 4;
/** On a busy node, the write of a chunk may wait behind a checkpoint for this multiple of `silenceMs`. */
const WRITE_TIMEOUT_FACTOR = 6;

/** Each batch costs two syncs, so it waits briefly for this many chunks. */
const BATCH = { chunks: 12, waitMs: 75 };

export class SnapshotReceiver {
  bytes = 0;
  /** The reason why the transfer was aborted. Empty until then. */
  reason = '';
  private stateId = 0;
  private readonly rows = new RowAssembler();
  /** Sequence number of the last chunk received. `written` is that of the last chunk on disk. */
  private sequence = 0;
  private written = 0;
  /** The chunks that no write has taken yet. */
  private readonly queued: Buffer[] = [];
  private complete = false;
  private installing = false;
  /**
   * True if the next startup will install the state, in which case this process must not garbage collect it.
   */
  private isDeferredToRestart = false;
  private lastProgressMs: number;
  private work: Promise<void> = Promise.resolve();
  private timeoutTimer: Timer | undefined;
  private closeBatch: () => void = () => {};
  private readonly installed = Promise.withResolvers<boolean>();

  constructor(private readonly deps: SnapshotReceiverDeps) {
    this.lastProgressMs = deps.env.monotonicMs();
  }

  get transferId(): string {
    return this.deps.begin.transferId;
  }

  /**
   * True while the complete state is being installed. The transfer can no longer be canceled at that point.
   */
  get isInstalling(): boolean {
    return this.installing;
  }

  /**
   * Runs the transfer. Resolves to true if the snapshot was installed, and rejects if the engine failed.
   * After a failed transfer, the checkpointer garbage collects the state.
   */
  async run(): Promise<boolean> {
    this.scheduleTimeoutCheck();
    this.enqueue(() => this.reserve());
    const installed = await this.installed.promise.finally(() => this.timeoutTimer?.cancel());
    // Wait for any write in flight, so that it cannot complete after the state has been garbage collected.
    await this.work;
    if (!this.isDeferredToRestart) this.deps.checkpointer.releaseState(this.stateId);
    return installed;
  }

  onMessage(message: SnapshotMessage): void {
    if (this.reason !== '' || this.installing) return;
    this.lastProgressMs = this.deps.env.monotonicMs();
    if (message.kind === 'cancel') this.cancel('canceled by the sender');
    if (message.kind === 'chunk') this.onChunk(message.sequence, message.bytes);
    if (message.kind === 'end') this.onEnd(message.sequence, message.rows, message.checksum);
  }

  cancel(reason: string): void {
    if (this.reason !== '' || this.installing) return;
    this.reason = reason;
    this.deps.sendAck({ kind: 'rejected', transferId: this.transferId, reason });
    this.installed.resolve(false);
  }

  private onChunk(sequence: number, bytes: Buffer): void {
    const isNext = sequence === this.sequence + 1 && !this.complete;
    if (!isNext || sequence - this.written > RECEIVED_CHUNKS_MAX)
      return this.cancel(`unexpected chunk ${sequence} after chunk ${this.sequence}`);
    this.sequence = sequence;
    this.bytes += bytes.length;
    const copy = copyIfSmallSlice(bytes);
    const account = this.deps.env.memory.snapshots;
    const release = (): void => account.add(-copy.length);
    account.add(copy.length);
    if (this.queued.push(copy) === 1) this.enqueue(() => this.writeQueued());
    if (!this.isBatchOpen) this.closeBatch();
    this.work.then(release, release);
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

  /** True if more chunks are probably about to arrive, and the batch has room for them. */
  private get isBatchOpen(): boolean {
    return this.queued.length < BATCH.chunks && this.queued.at(-1)?.length === SNAPSHOT_CHUNK_BYTES_MAX;
  }

  private async writeQueued(): Promise<void> {
    if (this.isBatchOpen)
      await new Promise<void>((resolve) => {
        this.closeBatch = resolve;
        this.deps.env.after(BATCH.waitMs, resolve);
      });
    await this.write(this.sequence, this.queued.splice(0));
  }

  private async write(sequence: number, chunks: readonly Buffer[]): Promise<void> {
    if (this.deps.diskLow()) return this.cancel('the disk is nearly full');
    const { stateId, written } = this;
    // State id 0 is reserved for the node's own bookkeeping.
    invariant(stateId !== 0, 'snapshot rows were written before their state id was reserved', { sequence });
    invariant(sequence === written + chunks.length, 'snapshot chunks were written out of order', {
      sequence,
      written,
    });
    const batch: EngineWrite[] = [];
    for (const chunk of chunks)
      for (const { key, value } of this.rows.add(chunk))
        batch.push({ kind: 'put', key: keyInState(stateId, key), value });
    if (batch.length > 0)
      await this.deps.engine.write(batch, { sync: true, whenFull: 'reject', isInsertOnly: true });
    this.written = sequence;
    this.lastProgressMs = this.deps.env.monotonicMs();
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
    this.isDeferredToRestart = outcome === 'deferred';
    if (outcome !== 'installed')
      return this.cancel(
        this.isDeferredToRestart ? 'installation deferred until the next startup' : 'no longer needed',
      );
    this.deps.sendAck({ kind: 'installed', transferId: this.transferId });
    this.installed.resolve(true);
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
    // `run` awaits `work` and rethrows the error.
    this.work.catch(() => this.installed.resolve(false));
  }

  private scheduleTimeoutCheck(): void {
    const { env, silenceMs } = this.deps;
    this.timeoutTimer = env.after(silenceMs / CHECKS_PER_TIMEOUT, () => {
      // The sender sends nothing while it waits for a write or the installation, so the receiver sends
      // acknowledgments as keepalives.
      const idleMs = env.monotonicMs() - this.lastProgressMs;
      const isWriting = this.written < this.sequence;
      if (this.complete || (isWriting && idleMs < WRITE_TIMEOUT_FACTOR * silenceMs)) this.acknowledge();
      else if (idleMs >= silenceMs) this.cancel(`timed out waiting for the ${isWriting ? 'disk' : 'sender'}`);
      this.scheduleTimeoutCheck();
    });
  }
}

/**
 * Returns true if the error only aborts the transfer and is not fatal, such as a malformed message or a full
 * disk.
 */
function isTransferError(error: unknown): error is Error {
  return (
    error instanceof FormatError ||
    error instanceof DiskFull ||
    error instanceof EngineReopened ||
    isCorruption(error)
  );
}
