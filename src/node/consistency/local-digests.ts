/**
 * The replica's side of the consistency check. To compare the replicas of a slot, its leader appends a
 * *digest entry* to the Raft log, which tells every replica to hash the same range of its data at the same
 * log index. This file computes that digest whenever a local replica applies such an entry, and returns it to
 * the leader that requests it. The request and the log entry travel on different streams, so either may
 * arrive first.
 *
 * A digest is sent only in response to a request, and requests do not survive a restart. This is required for
 * correctness: while a replica replays its log, its engine may contain pages of large values that an
 * interrupted checkpoint wrote for later entries (`slot/checkpoint/checkpoint-batch.ts`).
 */
import type { LogPosition } from '../../slot/apply/applier.js';
import type { DigestStep } from '../../slot/model/internal-commands.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckerDeps } from './deps.js';
import { type DigestResult, digestRange, SKIPPED } from './digest.js';
import type { CheckHistory } from './history.js';

const DIGEST_JOB = { kind: 'digest', urgentAfterMs: 2000 } as const;

type DigestCallback = (result: DigestResult) => void;

export class LocalDigests {
  /** Total bytes of keys and values hashed on this node. */
  bytes = 0;
  /** The latest digest of each replica. */
  private readonly latest = new WeakMap<
    NodeSlot,
    LogPosition & { readonly step: DigestStep; readonly result: Promise<DigestResult> }
  >();
  /** For each replica, the latest request for an entry that the replica has not applied yet. */
  private readonly pendingRequests = new WeakMap<
    NodeSlot,
    LogPosition & { readonly onResult: DigestCallback }
  >();
  /**
   * The replicas that are computing a digest. Each computes one at a time, so that catching up on a long log
   * does not start many.
   */
  private readonly computing = new Set<NodeSlot>();

  constructor(
    private readonly deps: CheckerDeps,
    private readonly history: CheckHistory,
  ) {}

  /**
   * Starts computing the digest. Called after the replica has applied a digest entry and before it applies
   * the next entry.
   */
  entryApplied(slot: NodeSlot, step: DigestStep): void {
    const { index, term } = slot.appliedPosition;
    const shouldCompute = term === slot.raft.term && !this.computing.has(slot);
    const result = shouldCompute ? this.compute(slot, step) : Promise.resolve(SKIPPED);
    this.latest.set(slot, { index, term, step, result });
    // Followers of an idle slot would otherwise learn of the commit only with the next heartbeat.
    slot.raft.announceCommit();
    slot.wake();
    const pending = this.pendingRequests.get(slot);
    if (pending === undefined || pending.index > index) return;
    this.pendingRequests.delete(slot);
    this.request(slot, pending, pending.onResult);
  }

  /**
   * Requests the digest for a log entry. `onResult` is called at most once, and not at all if the replica
   * never applies the entry.
   */
  request(slot: NodeSlot, { index, term }: LogPosition, onResult: DigestCallback): void {
    const latest = this.latest.get(slot);
    if (latest?.index === index && latest.term === term)
      void latest.result.then((result) => {
        // This range has not been compared yet, so a resumed pass repeats it.
        if (result.kind === 'digest') this.history.advance(slot, result.next && latest.step.from);
        onResult(result);
      });
    else if (slot.appliedPosition.index >= index) onResult(SKIPPED);
    else this.pendingRequests.set(slot, { index, term, onResult });
  }

  private async compute(slot: NodeSlot, step: DigestStep): Promise<DigestResult> {
    const { env, engine, node } = this.deps;
    this.computing.add(slot);
    try {
      const digest = digestRange(engine, slot.state, step);
      // Only a leader without clients takes large steps. A busy follower slows it down by replying late.
      const isPaced = step.bytes > node.settings.verify.stepBytes && !slot.isLeader;
      const [result] = await Promise.all([
        digest,
        isPaced && env.jobs.run(DIGEST_JOB, (job) => digest.then(job.yield)),
      ]);
      if (result.kind === 'digest') this.bytes += result.bytes;
      // If the replica was removed or is installing a snapshot, its rows may have been deleted during the
      // read.
      return slot.isClosed || slot.installer.isInstalling ? SKIPPED : result;
    } catch (error) {
      // The failure may be temporary, as when the engine is reopened after a full disk. A persistent failure
      // stops the node at its next write.
      const fields = { groupId: slot.descriptor.groupId, why: String(error) };
      if (!slot.isClosed) env.log.warn('failed to compute a digest for the consistency check', fields);
      return SKIPPED;
    } finally {
      this.computing.delete(slot);
    }
  }
}
