/**
 * Compares the digests that a slot's voters computed at one log index, and decides which replicas to rebuild.
 * This is the decision logic of the consistency check (`node/consistency/checker.ts`), and it performs no
 * I/O.
 *
 * A replica is rebuilt only if a majority of all voters have identical digests, not counting that replica or
 * any replica that is already condemned (marked for rebuilding). The check therefore never costs a group its
 * quorum.
 */
import type { Mismatch } from '../../cluster/consistency.js';
import type { MemberId } from '../../raft/message.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';

/** The record of a mismatch. A slot's replicas keep it until a later pass finds them all identical. */
export interface Finding extends Omit<Mismatch, 'groupId'> {
  /** The log index at which the digests differed. */
  readonly index: number;
  /** The members that must be rebuilt. */
  readonly condemned: readonly MemberId[];
  /**
   * Set after a mismatch without a majority: the only members whose digests still count toward a majority. A
   * member that is added later gets its data from the leader, so it must not outvote a replica that may be
   * the correct one. The list is empty if all voters took part in that comparison, in which case no later
   * majority counts. It is undefined if every voter counts.
   */
  readonly witnesses: readonly MemberId[] | undefined;
}

export interface Comparison {
  readonly index: number;
  readonly voters: readonly MemberId[];
  /** The digest of each voter that replied, or undefined if the voter could not read its rows. */
  readonly hashes: ReadonlyMap<MemberId, string | undefined>;
}

export type Verdict =
  | { readonly kind: 'equal' }
  /**
   * The digests are identical, but a member that was condemned earlier is still a voter. It may have missed
   * the finding, which is therefore sent again.
   */
  | { readonly kind: 'remind'; readonly finding: Finding }
  | { readonly kind: 'mismatch'; readonly finding: Finding };

/**
 * Returns the verdict for one comparison. `previous` is the slot's unresolved finding, if it has one. Members
 * that are already condemned are left out, and there are three cases:
 * - All digests are identical. The verdict is `equal`, or `remind` if a condemned member has yet to be
 *   removed.
 * - The digests differ and no majority agrees. The mismatch is recorded, but no further member is condemned.
 * - The digests differ and a majority agrees. The members that disagree are condemned.
 */
export function compareDigests(
  { index, voters, hashes }: Comparison,
  previous: Finding | undefined,
): Verdict {
  const condemned = previous?.condemned.filter((member) => voters.includes(member)) ?? [];
  const compared = voters.filter((member) => hashes.has(member) && !condemned.includes(member));
  const membersEqualTo = (member: MemberId): readonly MemberId[] =>
    compared.filter((other) => hashes.get(other) !== undefined && hashes.get(other) === hashes.get(member));
  const isWitness = (member: MemberId): boolean => previous?.witnesses?.includes(member) ?? true;
  const majority = compared
    .map(membersEqualTo)
    .find((equal) => equal.filter(isWitness).length * 2 > voters.length);
  if (compared.every((member) => membersEqualTo(member).length === compared.length)) {
    const mayRemind = condemned.length > 0 && majority !== undefined && previous!.hasMajority;
    return mayRemind ? { kind: 'remind', finding: previous! } : { kind: 'equal' };
  }
  if (majority === undefined) {
    const witnesses = compared.length === voters.length ? [] : voters.filter(isWitness);
    const nodeIds = compared.map(nodeIdOf);
    return { kind: 'mismatch', finding: { index, hasMajority: false, nodeIds, condemned, witnesses } };
  }
  const toRebuild = [...condemned, ...compared.filter((member) => !majority.includes(member))];
  const finding = { index, hasMajority: true, nodeIds: toRebuild.map(nodeIdOf), condemned: toRebuild };
  return { kind: 'mismatch', finding: { ...finding, witnesses: previous?.witnesses } };
}
