/** Checks that a node's queues and buffers never exceed the limits in its settings. */

import type { NodeSettings } from '../../../src/node/config/settings.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { releasedTxnId } from '../../../src/slot/model/internal-commands.js';
import type { Owner } from '../scheduler.js';
import { leaderRole, queuedEntries, raftState, settledIndex, tailBytes } from './peek.js';
import type { Reporter } from './reporter.js';

/**
 * Limit on the pending timers, disk operations and messages of one process. A healthy process has far fewer.
 */
const PENDING_MAX = 4000;
/** Limits are checked before adding, so one message, entry or batch may exceed them by this much. */
const SLACK_BYTES = 256 * 1024;

export class Limits {
  /** The in-memory entries of each replica when it was opened. */
  private readonly opened = new WeakMap<NodeSlot, { readonly lastIndex: number; readonly bytes: number }>();

  constructor(
    private readonly reporter: Reporter,
    private readonly settings: NodeSettings['slot'],
  ) {}

  checkProcess({ ownerId, pendingEvents }: Owner): void {
    if (pendingEvents > PENDING_MAX)
      this.reporter.fail(`${pendingEvents} events wait for process ${ownerId}`);
  }

  observe(slot: NodeSlot): void {
    const { raft, outstandingRequestsMax } = this.settings;
    const { log } = raftState(slot);
    const unsettled = log.lastIndex - Math.min(settledIndex(slot), log.lastIndex);
    // Allow for a leader's uncommitted proposals, and for the entries that a lagging follower accepts
    // (`Follower.overloaded`).
    const memoryMax =
      raft.memoryBytesMax + raft.uncommittedBytesMax + raft.inflightBytesMax + SLACK_BYTES + 64 * unsettled;
    this.checkLimit(
      slot,
      'bytes of entries in memory',
      tailBytes(slot),
      memoryMax + this.replayedBytes(slot),
    );
    // Commands that release a transaction's locks or grant are admitted beyond the limit, because they unblock other
    // requests.
    const { outstanding } = slot.requests;
    if (outstanding > outstandingRequestsMax)
      this.checkLimit(
        slot,
        'requests',
        outstanding,
        outstandingRequestsMax +
          slot.state.locks.releasing.size +
          formerReleases(slot) +
          granteeRequests(slot),
      );
    // An async group also queues entries that are written but not committed.
    const queueCount = slot.descriptor.isAsync ? 2 : 1;
    this.checkLimit(slot, 'entries to be applied', queuedEntries(slot), queueCount * unsettled + 1);
    for (const progress of leaderRole(slot)?.replication.peers.values() ?? [])
      this.checkLimit(
        slot,
        'bytes in flight',
        progress['inflightBytes'],
        raft.inflightBytesMax + raft.appendBytesMax + SLACK_BYTES,
      );
  }

  /**
   * A restart loads all entries after the checkpoint into memory (docs/internals/raft.md). Until they are
   * applied again, only the checkpoint limits their size.
   */
  private replayedBytes(slot: NodeSlot): number {
    if (!this.opened.has(slot))
      this.opened.set(slot, { lastIndex: raftState(slot).log.lastIndex, bytes: tailBytes(slot) });
    const { lastIndex, bytes } = this.opened.get(slot)!;
    return settledIndex(slot) < lastIndex ? bytes : 0;
  }

  private checkLimit(slot: NodeSlot, what: string, value: number, limit: number): void {
    if (value > limit)
      this.reporter.fail(`group ${slot.descriptor.groupId}: ${value} ${what}, at most ${limit} are allowed`);
  }
}

/**
 * Counts the pending lock releases that this replica logged in an earlier leadership. `locks.releasing`
 * forgets them when leadership is lost.
 */
function formerReleases(slot: NodeSlot): number {
  return slot.requests['logged']
    .filter(({ term }) => !slot.isLeader || term !== slot.raft.term)
    .flatMap(({ writes }) => writes)
    .filter(
      ({ state, request: { body } }) =>
        state === 'logged' && body.kind === 'step' && releasedTxnId(body.command),
    ).length;
}

/** Counts the pending parts, each of which has released a grant, and the reads of the present grantee and of former ones. */
function granteeRequests({ requests, state }: NodeSlot): number {
  const writes = [...requests['logged'].flatMap(({ writes }) => writes), ...requests['queued']];
  const parts = writes.filter(
    ({ request: { body } }) => body.kind === 'step' && body.command.kind === 'part',
  );
  const { grantee } = state.locks;
  const formerFetches = requests.sessionOrders
    .pendingReads()
    .filter(
      ({ request: { body } }) =>
        body.kind === 'step' && body.command.kind === 'fetch' && body.command.txnId !== grantee,
    );
  return parts.length + formerFetches.length + Number(grantee !== undefined);
}
