/**
 * Computes a digest whenever a local replica applies a digest entry, and hands it to the leader that asks for it. The question and the entry
 * travel on different streams, so either may come first.
 *
 * A digest is only ever sent in answer to a question, and questions do not survive a restart. That matters: while a replica replays its log,
 * its engine may hold pages that an interrupted checkpoint wrote for later entries (slot/checkpoint/checkpoint-batch.ts).
 */
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { DigestCommand } from '../../slot/model/internal-commands.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { NodeSlot } from '../node-slot.js';
import { type DigestResult, digestRange, SKIPPED } from './digest.js';

type DigestCallback = (result: DigestResult) => void;

export class LocalDigests {
  /** Bytes of keys and values that were hashed on this node. */
  bytes = 0;
  /** Each replica's latest digest, and the latest question about an entry that it has not applied yet. */
  private readonly latest = new WeakMap<NodeSlot, LogPosition & { readonly result: Promise<DigestResult> }>();
  private readonly pendingRequests = new WeakMap<
    NodeSlot,
    LogPosition & { readonly onResult: DigestCallback }
  >();
  /** A replica computes one digest at a time, so that catching up on a long log does not start many. */
  private readonly computing = new Set<NodeSlot>();

  constructor(
    private readonly env: Env,
    private readonly engine: Engine,
  ) {}

  /** Called right after the replica has applied the entry, before it applies the next. */
  entryApplied(slot: NodeSlot, step: DigestCommand): void {
    const { index, term } = slot.appliedPosition;
    const shouldCompute = term === slot.raft.term && !this.computing.has(slot);
    const result = shouldCompute ? this.compute(slot, step) : Promise.resolve(SKIPPED);
    this.latest.set(slot, { index, term, result });
    const pending = this.pendingRequests.get(slot);
    if (pending === undefined || pending.index > index) return;
    this.pendingRequests.delete(slot);
    this.request(slot, pending, pending.onResult);
  }

  /** Calls `reply` at most once. It is not called if the replica never applies the entry. */
  request(slot: NodeSlot, { index, term }: LogPosition, onResult: DigestCallback): void {
    const latest = this.latest.get(slot);
    if (latest?.index === index && latest.term === term) void latest.result.then(onResult);
    else if (slot.appliedPosition.index >= index) onResult(SKIPPED);
    else this.pendingRequests.set(slot, { index, term, onResult });
  }

  private async compute(slot: NodeSlot, step: DigestCommand): Promise<DigestResult> {
    this.computing.add(slot);
    try {
      const result = await digestRange(this.engine, slot.state, step);
      if (result.kind === 'digest') this.bytes += result.bytes;
      // The rows of a removed replica, or of one that a snapshot replaces, may have been deleted during the read.
      return slot.isClosed || slot.installer.isInstalling ? SKIPPED : result;
    } catch (error) {
      // The engine is reopened after a full disk, for example. A lasting failure stops the node at its next write.
      const fields = { groupId: slot.descriptor.groupId, why: String(error) };
      if (!slot.isClosed) this.env.log.warn('failed to compute a digest for the consistency check', fields);
      return SKIPPED;
    } finally {
      this.computing.delete(slot);
    }
  }
}
