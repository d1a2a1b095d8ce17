/**
 * Nothing grows without a bound: what a node holds at any moment, against the bounds that its settings name.
 */

import type { NodeSettings } from '../../../src/node/config/settings.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { releasedTxnId } from '../../../src/slot/model/internal-commands.js';
import type { Owner } from '../scheduler.js';
import { leaderRole, queuedEntries, raftState, settledIndex, tailBytes } from './peek.js';
import type { Tell } from './tell.js';

/** Timers, disk operations and messages on their way to one process: many times what a healthy one has. */
const PENDING_MAX = 4000;
/** What one more message, entry or batch may add beyond a bound that is asked before it. */
const SLACK_BYTES = 256 * 1024;

export class Bounds {
  /** What each replica had in memory when it was opened. */
  private readonly opened = new WeakMap<NodeSlot, { readonly lastIndex: number; readonly bytes: number }>();

  constructor(
    private readonly tell: Tell,
    private readonly settings: NodeSettings['slot'],
  ) {}

  owner({ ownerId, pendingEvents }: Owner): void {
    if (pendingEvents > PENDING_MAX) this.tell.fail(`${pendingEvents} events wait for process ${ownerId}`);
  }

  look(slot: NodeSlot): void {
    const { raft, outstandingRequestsMax } = this.settings;
    const { log } = raftState(slot);
    const unsettled = log.lastIndex - Math.min(settledIndex(slot), log.lastIndex);
    // A leader's own unanswered proposals, or what a follower takes from its leader while it lags (Follower.overloaded).
    const memoryMax =
      raft.memoryBytesMax + raft.uncommittedBytesMax + raft.inflightBytesMax + SLACK_BYTES + 64 * unsettled;
    this.hold(slot, 'bytes of entries in memory', tailBytes(slot), memoryMax + this.replayedBytes(slot));
    // The last steps of units are taken in beyond the bound: they let others go on.
    const { outstanding } = slot.requests;
    if (outstanding > outstandingRequestsMax)
      this.hold(
        slot,
        'requests',
        outstanding,
        outstandingRequestsMax + slot.state.locks.releasing.size + formerReleases(slot),
      );
    // Of an async group also those that are written.
    const copies = slot.descriptor.isAsync ? 2 : 1;
    this.hold(slot, 'entries to be applied', queuedEntries(slot), copies * unsettled + 1);
    for (const progress of leaderRole(slot)?.replication.peers.values() ?? [])
      this.hold(
        slot,
        'bytes in flight',
        progress['inflightBytes'],
        raft.inflightBytesMax + raft.appendBytesMax + SLACK_BYTES,
      );
  }

  /** A restart brings all entries behind the checkpoint into memory (docs/internals/raft.md): checkpoints bound those, until they are applied again. */
  private replayedBytes(slot: NodeSlot): number {
    if (!this.opened.has(slot))
      this.opened.set(slot, { lastIndex: raftState(slot).log.lastIndex, bytes: tailBytes(slot) });
    const { lastIndex, bytes } = this.opened.get(slot)!;
    return settledIndex(slot) < lastIndex ? bytes : 0;
  }

  private hold(slot: NodeSlot, what: string, value: number, most: number): void {
    if (value > most)
      this.tell.fail(`group ${slot.descriptor.groupId}: ${value} ${what}, at most ${most} are allowed`);
  }
}

/** Last steps of units that this replica logged as a leader in the past, and still has to answer: `locks.ending` forgets them with the leadership. */
function formerReleases(slot: NodeSlot): number {
  return slot.requests['logged']
    .filter(({ term }) => !slot.isLeader || term !== slot.raft.term)
    .flatMap(({ writes }) => writes)
    .filter(
      ({ state, request: { body } }) =>
        state === 'logged' && body.kind === 'step' && releasedTxnId(body.command),
    ).length;
}
