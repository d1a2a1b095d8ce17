/**
 * Sends one snapshot to one member: the stored state, read through a point-in-time view while the leader keeps working.
 *
 * The engine holds a slot's state after exactly the entries that its meta names (slot/checkpoint/checkpointer.ts). The view is opened between two rounds of
 * checkpoints, so meta and rows belong to the same moment. Later checkpoints save the old values of the rows that the transfer has not reached
 * yet (storage/engine/read-view.ts).
 *
 * Chunks go out ahead of their acknowledgements within a window, at the node's pace. The transfer ends when the member reports the
 * installation, refuses, or is silent for too long; or when it is of no use any more: another term, another leader, a
 * member removed. However it ends, `run` resolves.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { EngineIterator } from '../../storage/engine/engine.js';
import { type ViewableEngine, ViewExpired } from '../../storage/engine/read-view.js';
import { invariant } from '../../util/assert.js';
import type { Checkpointer } from '../checkpoint/checkpointer.js';
import type { StoredState } from '../checkpoint/stored-states.js';
import { keyWithoutState, metaKey, stateRange } from '../model/key-encoding.js';
import { encodeMeta, type StateMeta } from '../state/record-codec.js';
import type { SnapshotAck, SnapshotMessage } from './codec.js';
import { RowCutter } from './row-stream.js';
import type { Throttle } from './throttle.js';

export interface SnapshotSettings {
  readonly chunkBytes: number;
  /** Chunks sent and not yet written by the receiver. */
  readonly windowChunks: number;
  /** Bytes a second for all snapshots that a node sends together. */
  readonly bytesPerSecond: number;
  /** A transfer ends when the other node is silent for this long. */
  readonly silenceMs: number;
  /** Delay before a failure is reported to Raft, so that it doesn't ask again at once. */
  readonly retryMs: number;
  /** Bytes of a slot's log that are kept beyond the tail for a member that is getting a snapshot of it. */
  readonly logBytesMax: number;
  /** Snapshots under way, out of and into this node; further ones wait, or are refused. */
  readonly outgoingMax: number;
  readonly incomingMax: number;
}

export interface SnapshotView {
  readonly stateId: number;
  readonly meta: StateMeta;
  readonly rows: EngineIterator;
}

export interface SnapshotSenderParts {
  readonly env: Env;
  readonly settings: SnapshotSettings;
  readonly throttle: Throttle;
  readonly transferId: string;
  readonly groupId: number;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  readonly openView: () => Promise<SnapshotView | undefined>;
  /** Sends a message. False when the lane is full. */
  readonly send: (message: SnapshotMessage) => boolean;
  /** Whether the transfer is still useful: this replica still leads in that term, and the member still belongs to the group. */
  readonly makesSense: () => boolean;
}

/** Rows taken from the engine at once; it takes fewer where they are large. */
const ROWS_A_PAGE = 1000;
/** A full lane is tried again after this. */
const LANE_FULL_MS = 10;

/** Ends the transfer with a reason. It is no error of the program. */
class Ended extends Error {}

export class SnapshotSender {
  bytes = 0;
  /** The snapshot's last entry, known once its view is open. Later entries must stay in the log. */
  index: number | undefined;
  /** Why it failed; empty until it did. */
  why = '';
  /** True when it failed only because the member's node is receiving enough snapshots already. */
  busy = false;
  /** The newest chunk that the receiver has on disk; -1 until it has accepted the transfer. */
  private written = -1;
  private sequence = 0;
  private installed = false;
  private resume: () => void = () => {};
  private silence: Timer | undefined;

  constructor(private readonly parts: SnapshotSenderParts) {}

  /** Resolves with true when the member has installed the snapshot. Rejects only when the engine can't be read. */
  async run(): Promise<boolean> {
    let view: SnapshotView | undefined;
    try {
      view = await this.parts.openView();
      await this.transfer(view);
      return true;
    } catch (thrown) {
      if (thrown instanceof ViewExpired) this.cancel(thrown.message);
      else if (!(thrown instanceof Ended)) throw thrown;
      this.parts.send({ kind: 'cancel', transferId: this.parts.transferId });
      return false;
    } finally {
      this.silence?.cancel();
      await view?.rows.close();
    }
  }

  answered(ack: SnapshotAck): void {
    if (ack.kind === 'refused') return this.cancel(`refused: ${ack.why}`);
    if (ack.kind === 'busy') {
      this.busy = true;
      return this.cancel('busy');
    }
    if (ack.kind === 'installed') this.installed = true;
    else this.written = Math.max(this.written, ack.sequence);
    this.listen();
    this.resume();
  }

  cancel(why: string): void {
    if (this.why === '') this.why = why;
    this.resume();
  }

  /** Checks whether the transfer is still useful. */
  poke(): void {
    this.resume();
  }

  private async transfer(view: SnapshotView | undefined): Promise<void> {
    if (view === undefined) throw this.ended('there is no checkpoint yet');
    const { transferId, groupId, from, to, term } = this.parts;
    this.index = view.meta.appliedIndex;
    this.listen();
    await this.say({ kind: 'begin', transferId, groupId, from, to, term, meta: view.meta });
    await this.until(() => this.written >= 0);
    const { rows, checksum } = await this.sendRows(view);
    await this.say({ kind: 'end', transferId, sequence: this.sequence, rows, checksum });
    await this.until(() => this.installed);
  }

  private async sendRows(view: SnapshotView): Promise<RowCutter> {
    const cutter = new RowCutter(this.parts.settings.chunkBytes);
    for await (const chunk of chunksOf(view, cutter, () => this.check())) await this.sendChunk(chunk);
    return cutter;
  }

  private async sendChunk(bytes: Buffer): Promise<void> {
    const { settings, throttle, transferId } = this.parts;
    const sequence = ++this.sequence;
    await this.until(() => sequence - this.written <= settings.windowChunks);
    const waitMs = throttle.take(bytes.length);
    if (waitMs > 0) await this.pause(waitMs);
    await this.say({ kind: 'chunk', transferId, sequence, bytes });
    this.bytes += bytes.length;
  }

  private async say(message: SnapshotMessage): Promise<void> {
    this.check();
    while (!this.parts.send(message)) await this.pause(LANE_FULL_MS);
  }

  private async until(holds: () => boolean): Promise<void> {
    for (this.check(); !holds(); this.check()) await this.turn();
  }

  private async pause(delayMs: number): Promise<void> {
    let over = false;
    const timer = this.parts.env.after(delayMs, () => {
      over = true;
      this.resume();
    });
    try {
      await this.until(() => over);
    } finally {
      timer.cancel();
    }
  }

  private turn(): Promise<void> {
    return new Promise((resolve) => {
      this.resume = resolve;
    });
  }

  private check(): void {
    if (this.why === '' && !this.parts.makesSense()) this.why = 'leadership or membership changed';
    if (this.why !== '') throw new Ended(this.why);
  }

  private ended(why: string): Ended {
    this.why = why;
    return new Ended(why);
  }

  /** Restarts the time-out for the member's next answer. */
  private listen(): void {
    const { env, settings } = this.parts;
    this.silence?.cancel();
    this.silence = env.after(settings.silenceMs, () => this.cancel('no answer in time'));
  }
}

/** Opens the slot's last checkpoint for reading. undefined when the slot has none, and can't get one now. */
export async function openSnapshotView(
  engine: ViewableEngine,
  checkpointer: Checkpointer,
  slot: { readonly stored: StoredState | undefined },
): Promise<SnapshotView | undefined> {
  if (slot.stored === undefined) await checkpointer.round();
  const undo = await checkpointer.reserveUndoSpace();
  return checkpointer.exclusive(async () => {
    const { stored } = slot;
    if (stored === undefined) undo.release();
    return stored && { ...stored, rows: engine.openView(stateRange(stored.stateId), undo) };
  });
}

/** All rows except the meta, which the receiver writes last. `check` is called before each read, and may throw. */
export async function* chunksOf(
  view: SnapshotView,
  cutter: RowCutter,
  check: () => void = () => {},
): AsyncGenerator<Buffer, void> {
  const meta = metaKey(view.stateId);
  const nextPage = async (): ReturnType<EngineIterator['next']> => {
    check();
    return view.rows.next(ROWS_A_PAGE);
  };
  for (let page = await nextPage(); page.length > 0; page = await nextPage()) {
    for (const [key, value] of page) {
      if (key.equals(meta)) checkMeta(view, value);
      else cutter.add({ key: keyWithoutState(key), value });
      if (cutter.full) yield* cutter.take(false);
    }
  }
  yield* cutter.take(true);
}

function checkMeta(view: SnapshotView, value: Buffer): void {
  const { stateId, meta } = view;
  invariant(encodeMeta(meta).equals(value), 'a state is not what its slot takes it for', { stateId, meta });
}
