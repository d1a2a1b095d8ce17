/**
 * Sends one Raft snapshot to one member. The snapshot is the last checkpoint, read through a point-in-time
 * view while the leader keeps serving.
 *
 * A checkpoint stores the replica's data as rows (key-value pairs) in the storage engine, under a key prefix
 * called the *state id*. One of them, the *meta row*, holds the applied index and the Raft configuration.
 *
 * The engine holds exactly the state as of the applied index in the slot's meta row (see `Checkpointer`). The
 * view is opened between two checkpoint rounds, so the meta row and the data are consistent. Later
 * checkpoints preserve the old values of rows that the transfer has not reached yet
 * (`storage/engine/read-view.ts`).
 *
 * Chunks are sent with a sliding window, one in each step of a background job. The transfer ends when the member
 * reports that it has installed the snapshot, rejects it, or times out. It also ends when the term or leader
 * changes, or the member is removed. `run` resolves in all of these cases.
 */

import { DataLoss } from '../../cluster/degraded.js';
import type { MemberId } from '../../raft/message.js';
import { type Env, pause, type Timer } from '../../runtime/env.js';
import { type Job, JobCanceled } from '../../runtime/jobs/job.js';
import { isCorruption } from '../../storage/corruption.js';
import type { EngineIterator, EngineRow } from '../../storage/engine/engine.js';
import { type ViewableEngine, ViewExpired, type ViewIterator } from '../../storage/engine/read-view.js';
import { invariant } from '../../util/assert.js';
import type { Checkpointer } from '../checkpoint/checkpointer.js';
import type { StoredState } from '../checkpoint/stored-states.js';
import { keyWithoutState, metaKey, stateRange } from '../model/key-encoding.js';
import { encodeMeta, type StateMeta } from '../state/record-codec.js';
import type { SnapshotAck, SnapshotMessage } from './codec.js';
import { RowChunker } from './row-stream.js';

export interface SnapshotSettings {
  readonly chunkBytes: number;
  /** Maximum number of chunks that have been sent but not yet written by the receiver. */
  readonly windowChunks: number;
  /** Rate limit for all snapshots that a node sends, combined. */
  readonly bytesPerSecond: number;
  /** A transfer is aborted if the other node is silent for this long. */
  readonly silenceMs: number;
  /** Delay before a failure is reported to Raft, so that it does not retry immediately. */
  readonly retryMs: number;
  /** Additional bytes of a slot's log to retain for a member that is receiving a snapshot. */
  readonly logBytesMax: number;
  /**
   * Maximum numbers of concurrent outgoing and incoming snapshots on this node. Further outgoing snapshots
   * wait, and further incoming ones are rejected.
   */
  readonly outgoingMax: number;
  readonly incomingMax: number;
}

export interface SnapshotView {
  readonly stateId: number;
  readonly meta: StateMeta;
  readonly rows: ViewIterator;
}

export interface SnapshotSenderDeps {
  readonly env: Env;
  readonly settings: SnapshotSettings;
  /** Paces the transfer. The sender ends it. */
  readonly job: Job;
  readonly transferId: string;
  readonly groupId: number;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  readonly openView: () => Promise<SnapshotView | undefined>;
  /** Sends a message. Returns false if the stream's send buffer is full. */
  readonly send: (message: SnapshotMessage) => boolean;
  /** Returns true if this replica is still the leader of that term and the member is still in the group. */
  readonly isStillNeeded: () => boolean;
}

/** Number of rows to read from the engine at a time. The engine returns fewer if the rows are large. */
const ROWS_PER_READ = { paced: 128, unpaced: 1024, ampleMemory: 3072 };
/** A larger read finds more neighbors in the value log, but several copies of it are in memory at once. */
const AMPLE_MEMORY_BYTES = 1024 * 1024 * 1024;
/** Each chunk is one step of the job, so a paced job sends partial chunks. */
const PACED_CHUNK_FILL = 0.25;
/** Delay before retrying a send on a full stream. */
const STREAM_FULL_RETRY_MS = 10;

/** Aborts the transfer with a reason. It does not indicate a bug. */
class TransferAborted extends Error {
  override readonly name = 'TransferAborted';
}

export class SnapshotSender {
  bytes = 0;
  view: SnapshotView | undefined;
  /**
   * Index of the snapshot's last entry, known once the view is open. Later entries must be retained in the
   * log.
   */
  index: number | undefined;
  /** The reason why the transfer failed. Empty until then. */
  reason = '';
  /** True if the transfer failed only because the member's node is already receiving too many snapshots. */
  busy = false;
  /** Sequence number of the last chunk that the receiver has on disk, or -1 until it accepts the transfer. */
  private written = -1;
  private sequence = 0;
  private installed = false;
  private resume: () => void = () => {};
  private timeoutTimer: Timer | undefined;

  constructor(private readonly deps: SnapshotSenderDeps) {}

  /**
   * Runs the transfer. Resolves to true if the member installed the snapshot. Rejects only if the engine
   * cannot be read.
   */
  async run(): Promise<boolean> {
    try {
      this.view = await this.deps.openView();
      await this.transfer(this.view);
      return true;
    } catch (error) {
      if (error instanceof ViewExpired || error instanceof JobCanceled) this.cancel(error.message);
      else if (!(error instanceof TransferAborted)) throw error;
      this.deps.send({ kind: 'cancel', transferId: this.deps.transferId });
      return false;
    } finally {
      this.deps.job.end();
      this.timeoutTimer?.cancel();
      await this.view?.rows.close();
    }
  }

  onAck(ack: SnapshotAck): void {
    if (ack.kind === 'rejected') return this.cancel(`rejected by the receiver: ${ack.reason}`);
    if (ack.kind === 'busy') {
      this.busy = true;
      return this.cancel('busy');
    }
    if (ack.kind === 'installed') this.installed = true;
    else this.written = Math.max(this.written, ack.sequence);
    this.resetTimeout();
    this.resume();
  }

  cancel(reason: string): void {
    if (this.reason === '') this.reason = reason;
    this.deps.job.cancel();
    this.resume();
  }

  /** Makes the transfer check whether it is still needed. */
  recheck(): void {
    this.resume();
  }

  private async transfer(view: SnapshotView | undefined): Promise<void> {
    if (view === undefined) throw this.abortError('the slot has no checkpoint yet');
    const { transferId, groupId, from, to, term } = this.deps;
    this.index = view.meta.appliedIndex;
    this.resetTimeout();
    await this.sendMessage({ kind: 'begin', transferId, groupId, from, to, term, meta: view.meta });
    await this.waitUntil(() => this.written >= 0);
    const { rows, checksum } = await this.sendRows(view);
    await this.sendMessage({ kind: 'end', transferId, sequence: this.sequence, rows, checksum });
    await this.waitUntil(() => this.installed);
  }

  private async sendRows(view: SnapshotView): Promise<RowChunker> {
    const chunker = new RowChunker(this.deps.settings.chunkBytes);
    const rows =
      ROWS_PER_READ[this.deps.env.memory.root.limitBytes >= AMPLE_MEMORY_BYTES ? 'ampleMemory' : 'unpaced'];
    for await (const chunk of snapshotChunks(
      view,
      chunker,
      this.deps.job,
      () => this.throwIfAborted(),
      rows,
    )) {
      await this.sendChunk(chunk);
      this.deps.job.progress(Math.min(chunker.rows, view.meta.keys), view.meta.keys);
    }
    this.deps.job.endStep();
    return chunker;
  }

  private async sendChunk(bytes: Buffer): Promise<void> {
    const { settings, job, transferId } = this.deps;
    const sequence = ++this.sequence;
    await job.wait(this.waitUntil(() => sequence - this.written <= settings.windowChunks));
    job.charge(bytes.length);
    await this.sendMessage({ kind: 'chunk', transferId, sequence, bytes });
    this.bytes += bytes.length;
  }

  private async sendMessage(message: SnapshotMessage): Promise<void> {
    for (this.throwIfAborted(); !this.deps.send(message); this.throwIfAborted())
      await this.deps.job.wait(pause(this.deps.env, STREAM_FULL_RETRY_MS));
  }

  private async waitUntil(condition: () => boolean): Promise<void> {
    for (this.throwIfAborted(); !condition(); this.throwIfAborted()) await this.nextEvent();
  }

  private nextEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.resume = resolve;
    });
  }

  private throwIfAborted(): void {
    if (this.reason === '' && !this.deps.isStillNeeded())
      this.reason = 'leadership or membership changed during the snapshot transfer';
    if (this.reason !== '') throw new TransferAborted(this.reason);
  }

  private abortError(reason: string): TransferAborted {
    this.reason = reason;
    return new TransferAborted(reason);
  }

  /** Restarts the timeout for the member's next acknowledgment. */
  private resetTimeout(): void {
    const { env, settings } = this.deps;
    this.timeoutTimer?.cancel();
    this.timeoutTimer = env.after(settings.silenceMs, () =>
      this.cancel('timed out waiting for the receiver'),
    );
  }
}

/**
 * Opens a read view of the slot's last checkpoint. Returns undefined if the slot has no checkpoint and cannot
 * write one now. If the view meets corruption, it has the replica repaired, or rejects with `DataLoss` if there is
 * no other copy.
 */
export async function openSnapshotView(
  engine: ViewableEngine,
  checkpointer: Checkpointer,
  slot: {
    readonly stored: StoredState | undefined;
    readonly unreadable?: { readonly isOnlyCopy: boolean; onReadFailed(error: unknown): void };
  },
): Promise<SnapshotView | undefined> {
  if (slot.stored === undefined) await checkpointer.runRound();
  const undo = await checkpointer.reserveUndoSpace();
  return checkpointer.exclusive(async () => {
    const { stored } = slot;
    if (stored === undefined) return void undo.release();
    const rows = engine.openView(stateRange(stored.stateId), undo);
    const onFailed = (error: unknown): never => {
      if (!isCorruption(error)) throw error;
      slot.unreadable?.onReadFailed(error);
      if (!slot.unreadable?.isOnlyCopy) throw error;
      throw new DataLoss(
        `the only replica of the slot is corrupt (${error.message}); run talus salvage on its node`,
      );
    };
    return {
      ...stored,
      rows: { ...rows, next: (count) => rows.next(count).catch(onFailed) },
    };
  });
}

/**
 * Yields the chunks for all rows except the meta row, which the receiver writes last. `check` is called
 * before each read and may throw.
 */
export async function* snapshotChunks(
  view: SnapshotView,
  chunker: RowChunker,
  job?: Job,
  check: () => void = () => {},
  unpacedRows = ROWS_PER_READ.unpaced,
): AsyncGenerator<Buffer, void> {
  const nextPage = async (): ReturnType<EngineIterator['next']> => {
    check();
    return view.rows.next(job?.isPaced ? ROWS_PER_READ.paced : unpacedRows);
  };
  for (let page = await nextPage(); page.length > 0;) {
    // The storage thread reads the next page while this one is being sent.
    const reading = job?.isPaced ? undefined : nextPage();
    const settled = reading?.catch(() => {});
    try {
      for (let at = 0; at < page.length;) {
        at = fillChunk(view, page, at, chunker);
        yield* chunker.takeChunks(false);
      }
    } finally {
      await settled;
    }
    if (reading === undefined && chunker.fill >= PACED_CHUNK_FILL) yield* chunker.takeChunks(true);
    page = await (reading ?? nextPage());
  }
  yield* chunker.takeChunks(true);
}

/** Adds rows until a chunk is full, and returns the index of the next one. */
function fillChunk(
  view: SnapshotView,
  page: readonly EngineRow[],
  from: number,
  chunker: RowChunker,
): number {
  const meta = metaKey(view.stateId);
  let at = from;
  for (; at < page.length && !chunker.hasFullChunk; at++) {
    const { 0: key, 1: value } = page[at]!;
    if (key.length === meta.length && key.equals(meta)) checkMeta(view, value);
    else chunker.add({ key: keyWithoutState(key), value });
  }
  return at;
}

function checkMeta(view: SnapshotView, value: Buffer): void {
  const { stateId, meta } = view;
  invariant(
    encodeMeta(meta).equals(value),
    'meta row in the engine does not match the last checkpoint of the slot',
    { stateId, meta },
  );
}
