/**
 * Removal proofs: the leader's side of replica garbage collection. A replica may destroy its data only with
 * proof that its group has removed it permanently. `node/replicas/replica-gc.ts` requests the proof.
 *
 * The leader replies `removed` if it has applied an entry from its own term, and its applied configuration
 * excludes the member, is not joint, and is confirmed. To confirm a configuration, the leader appends a no-op
 * configuration entry, and replies `unknown` until that entry is applied.
 *
 * `removed` is a proof only if the member's term is not higher than the leader's, and the newest topology on
 * the member's node does not desire the member. The proof is sound for these reasons:
 *
 * - The member was added before the reply. An initial voter is in the first configuration. Any other member
 *   was created by a message from a leader that had applied its addition. If the member has acknowledged
 *   anything to that leader or a later one, its term is at least that leader's term. The replying leader
 *   therefore leads in that term or a later one, and has applied everything that was committed earlier,
 *   including a configuration with the member and a later one without it.
 * - No member needs the removed member's vote. The commit index is not always persisted, so after a restart
 *   of all members, the remaining ones could forget that the removal was committed and request votes from the
 *   removed member. However, a log that contains a later configuration entry proves the commit
 *   (`raft/membership.ts`), and a majority of the remaining members have such a log.
 * - No leader relies on the member later. A leader with an older topology may add the member again, but the
 *   member counts only after it has acknowledged entries from that leader's later term, and then this reply
 *   is too old to be a proof.
 * - The member is never needed again. Once a topology stops desiring an incarnation, no later topology
 *   desires it, unless it leads the group alone, in a later term than any proof (`pm/replicas/sole-replica.ts`).
 *
 * A member that has acknowledged nothing may be destroyed based on a stale reply, but no data is lost with
 * it.
 *
 * A removed member may have reached a term that its group never saw, and would wait forever for a proof from
 * that term. The leader therefore adopts the member's term and is re-elected in a later one.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import type { RemovalProof } from '../routing/forwarder.js';
import { allMembers } from '../topology/members.js';

/**
 * The position of this leader's no-op configuration entry. Once that entry is applied, the preceding
 * configuration is confirmed.
 */
interface Confirmation {
  readonly term: number;
  readonly index: number;
}

const CONFIRM = { add: [], addLearners: [], remove: [], transition: 'confirm' } as const;

export class RemovalProofs {
  private readonly confirmations = new WeakMap<NodeSlot, Confirmation>();

  constructor(private readonly env: Env) {}

  check(slot: NodeSlot, memberId: MemberId, memberTerm: number): RemovalProof {
    // A leader never asks for a proof, so this follower's leader is gone.
    if (slot.status.quiesced && slot.status.leader === memberId) slot.peerDown(nodeIdOf(memberId));
    if (!slot.isLeader) return { verdict: 'unknown', term: 0 };
    const { term, configuration } = slot.status;
    if (allMembers(configuration).includes(memberId)) return { verdict: 'member', term };
    const isStable = slot.appliedPosition.term === term && configuration.votersOutgoing.length === 0;
    if (isStable && this.isConfirmed(slot)) {
      if (memberTerm > term) this.adoptHigherTerm(slot, memberId, memberTerm);
      return { verdict: 'removed', term };
    }
    if (isStable) this.proposeConfirmation(slot);
    return { verdict: 'unknown', term };
  }

  /** Makes the leader step down to the member's higher term and campaign again. */
  private adoptHigherTerm(slot: NodeSlot, from: MemberId, term: number): void {
    slot.receive({ kind: 'voteReply', granted: false, from, to: slot.descriptor.memberId, term });
    slot.raft.campaign(this.env.monotonicMs());
  }

  /** Returns whether the latest applied configuration entry is this leader's confirmation. */
  private isConfirmed(slot: NodeSlot): boolean {
    const { term, configurationIndex } = slot.status;
    const confirmation = this.confirmations.get(slot);
    return confirmation?.term === term && confirmation.index === configurationIndex;
  }

  /**
   * Proposes a confirmation. Raft accepts it only if no other configuration change is pending, so it confirms
   * the currently applied configuration.
   */
  private proposeConfirmation(slot: NodeSlot): void {
    const result = slot.proposeConfiguration(CONFIRM);
    if (result.kind === 'accepted') this.confirmations.set(slot, { term: result.term, index: result.index });
  }
}
