/**
 * Raft membership changes (etcd's `confchange`): validates, applies and encodes configuration changes. A
 * change is one of the following: a simple change of at most one voter, entering a joint configuration,
 * leaving it (joint consensus, Raft paper, section 6), or forcing a single voter for unsafe recovery. The
 * functions are pure, so every replica derives the same configuration from the same entry.
 *
 * As in etcd, a configuration takes effect when its entry is applied, not when it is appended. Only one
 * change may be unapplied at a time, so a change that was valid when proposed is still valid when applied.
 * Taking effect this late is safe for two reasons: a log that contains a change proves that the previous
 * change is committed, and no member campaigns while a committed change is unapplied. Any two members that
 * can win an election at the same time therefore use the same or consecutive configurations, whose quorums
 * overlap.
 *
 * Invariants:
 * - Member lists are sorted and contain no duplicates.
 * - A learner is neither an incoming nor an outgoing voter.
 * - `votersOutgoing` is non-empty only in a joint configuration.
 * - `learnersNext` is a subset of `votersOutgoing`.
 */
import { invariant } from '../util/assert.js';
import { ByteReader, ByteWriter, FormatError } from '../util/bytes.js';
import { type Configuration, type MemberId, NO_MEMBER } from './message.js';
import type { ConfigurationChange } from './ready.js';

export interface MembershipOperation {
  readonly kind: 'voter' | 'learner' | 'remove';
  readonly id: MemberId;
}

/** The payload of a configuration entry. */
export type MembershipChange =
  | { readonly kind: 'simple'; readonly operations: readonly MembershipOperation[] }
  | {
      readonly kind: 'enterJoint';
      readonly operations: readonly MembershipOperation[];
      readonly autoLeave: boolean;
    }
  | { readonly kind: 'leaveJoint' }
  /**
   * Unsafe recovery from loss of quorum (`Raft.forceSingleVoter`): `id` becomes the only member. Valid in any
   * configuration.
   */
  | { readonly kind: 'alone'; readonly id: MemberId };

export type MembershipResult =
  | { readonly kind: 'changed'; readonly configuration: Configuration }
  | { readonly kind: 'rejected'; readonly reason: string };

export const emptyConfiguration: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

export function singleVoterConfiguration(id: MemberId): Configuration {
  return { ...emptyConfiguration, voters: [id] };
}

export function hasOneMember({ voters, votersOutgoing, learners }: Configuration): boolean {
  return voters.length + votersOutgoing.length + learners.length === 1;
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Returns true if the member is an incoming or outgoing voter. */
export function isVoter(configuration: Configuration, id: MemberId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);
}

/** Returns all members to which a leader replicates, sorted by ID. */
export function membersOf(configuration: Configuration): MemberId[] {
  const { voters, votersOutgoing, learners } = configuration;
  return sorted(new Set([...voters, ...votersOutgoing, ...learners]));
}

/** Returns all incoming and outgoing voters, sorted by ID. */
export function votersOf(configuration: Configuration): MemberId[] {
  return sorted(new Set([...configuration.voters, ...configuration.votersOutgoing]));
}

export function applyMembershipChange(
  configuration: Configuration,
  step: MembershipChange,
): MembershipResult {
  switch (step.kind) {
    case 'simple':
      return applySimpleChange(configuration, step.operations);
    case 'enterJoint':
      return enterJoint(configuration, step.operations, step.autoLeave);
    case 'leaveJoint':
      return leaveJoint(configuration);
    case 'alone':
      return { kind: 'changed', configuration: singleVoterConfiguration(step.id) };
  }
}

/**
 * Translates a requested change into the payload of a configuration entry, and rejects a change that could
 * not be applied. An empty request leaves a joint configuration.
 */
export function planMembershipChange(
  configuration: Configuration,
  change: ConfigurationChange,
):
  | { readonly kind: 'planned'; readonly step: MembershipChange }
  | { readonly kind: 'rejected'; readonly reason: string } {
  const operations = toOperations(change);
  const step = chooseMembershipChange(configuration, operations, change.transition);
  const result = applyMembershipChange(configuration, step);
  return result.kind === 'rejected' ? result : { kind: 'planned', step };
}

/**
 * Returns the configuration that results from applying a configuration entry. `configuration` must be the one
 * in effect just before that entry.
 */
export function applyConfigurationEntry(configuration: Configuration, data: Uint8Array): Configuration {
  const result = applyMembershipChange(configuration, decodeMembershipChange(data));
  invariant(result.kind === 'changed', 'configuration entry cannot be applied to the current configuration', {
    why: result.kind === 'rejected' ? result.reason : '',
    configuration,
  });
  return result.configuration;
}

function toOperations(change: ConfigurationChange): MembershipOperation[] {
  return [
    ...change.add.map((id) => ({ kind: 'voter' as const, id })),
    ...change.addLearners.map((id) => ({ kind: 'learner' as const, id })),
    ...change.remove.map((id) => ({ kind: 'remove' as const, id })),
  ];
}

/**
 * Selects the kind of change for the requested `transition`. `auto` uses a simple change if that is valid,
 * and otherwise a joint configuration. `joint` always uses one, and `jointExplicit` also stays in it until an
 * empty change is proposed. `confirm` is an empty simple change, whose entry proves that the preceding
 * configuration is committed.
 */
function chooseMembershipChange(
  configuration: Configuration,
  operations: readonly MembershipOperation[],
  transition: ConfigurationChange['transition'],
): MembershipChange {
  const simple: MembershipChange = { kind: 'simple', operations };
  if (transition === 'confirm') return simple;
  if (operations.length === 0 && (transition === 'auto' || isJoint(configuration)))
    return { kind: 'leaveJoint' };
  if (transition === 'auto' && applyMembershipChange(configuration, simple).kind === 'changed') return simple;
  return { kind: 'enterJoint', operations, autoLeave: transition !== 'jointExplicit' };
}

function applySimpleChange(
  configuration: Configuration,
  operations: readonly MembershipOperation[],
): MembershipResult {
  if (isJoint(configuration)) return rejected('cannot apply a simple change in a joint configuration');
  const builder = new ConfigurationBuilder(configuration);
  builder.applyAll(operations);
  if (builder.voters.size === 0) return rejected('the change would remove all voters');
  const before = new Set(configuration.voters);
  let changes = 0;
  for (const id of builder.voters) if (!before.has(id)) changes++;
  for (const id of before) if (!builder.voters.has(id)) changes++;
  if (changes > 1) return rejected('changing more than one voter requires a joint configuration');
  return { kind: 'changed', configuration: builder.finish(false) };
}

function enterJoint(
  configuration: Configuration,
  operations: readonly MembershipOperation[],
  autoLeave: boolean,
): MembershipResult {
  if (isJoint(configuration)) return rejected('the configuration is already joint');
  if (configuration.voters.length === 0)
    return rejected('a configuration without voters cannot become joint');
  const builder = new ConfigurationBuilder({ ...configuration, votersOutgoing: configuration.voters });
  builder.applyAll(operations);
  if (builder.voters.size === 0) return rejected('the change would remove all voters');
  return { kind: 'changed', configuration: builder.finish(autoLeave) };
}

function leaveJoint(configuration: Configuration): MembershipResult {
  if (!isJoint(configuration)) return rejected('the configuration is not joint');
  const { voters, learners, learnersNext } = configuration;
  return {
    kind: 'changed',
    configuration: {
      voters,
      votersOutgoing: [],
      learners: sorted(new Set([...learners, ...learnersNext])),
      learnersNext: [],
      autoLeave: false,
    },
  };
}

function rejected(reason: string): MembershipResult {
  return { kind: 'rejected', reason };
}

function sorted(ids: Iterable<MemberId>): MemberId[] {
  return [...ids].sort((a, b) => a - b);
}

/** A mutable copy of a configuration to which operations are applied. `votersOutgoing` is never modified. */
class ConfigurationBuilder {
  readonly voters: Set<MemberId>;
  private readonly learners: Set<MemberId>;
  private readonly learnersNext: Set<MemberId>;
  private readonly votersOutgoing: readonly MemberId[];

  constructor(configuration: Configuration) {
    this.voters = new Set(configuration.voters);
    this.learners = new Set(configuration.learners);
    this.learnersNext = new Set(configuration.learnersNext);
    this.votersOutgoing = configuration.votersOutgoing;
  }

  applyAll(operations: readonly MembershipOperation[]): void {
    for (const { kind, id } of operations) {
      if (id === NO_MEMBER) continue;
      if (kind === 'learner' && this.learners.has(id)) continue;
      this.remove(id);
      if (kind === 'voter') this.voters.add(id);
      if (kind === 'learner') this.addLearner(id);
    }
  }

  finish(autoLeave: boolean): Configuration {
    return {
      voters: sorted(this.voters),
      votersOutgoing: this.votersOutgoing,
      learners: sorted(this.learners),
      learnersNext: sorted(this.learnersNext),
      autoLeave,
    };
  }

  /**
   * Adds a learner. A member that is still an outgoing voter becomes a learner only when the group leaves the
   * joint configuration.
   */
  private addLearner(id: MemberId): void {
    if (this.votersOutgoing.includes(id)) this.learnersNext.add(id);
    else this.learners.add(id);
  }

  private remove(id: MemberId): void {
    this.voters.delete(id);
    this.learners.delete(id);
    this.learnersNext.delete(id);
  }
}

const formatVersion = 1;
const changeCodes = ['simple', 'enterJoint', 'leaveJoint', 'alone'] as const;
const operationCodes = ['voter', 'learner', 'remove'] as const;

export function encodeMembershipChange(step: MembershipChange): Buffer {
  const writer = new ByteWriter(32);
  writer.u8(formatVersion).u8(changeCodes.indexOf(step.kind));
  if (step.kind === 'leaveJoint') return writer.finish();
  if (step.kind === 'alone') return writer.varint(step.id).finish();
  writer.u8(step.kind === 'enterJoint' && step.autoLeave ? 1 : 0).varint(step.operations.length);
  for (const { kind, id } of step.operations) writer.u8(operationCodes.indexOf(kind)).varint(id);
  return writer.finish();
}

export function decodeMembershipChange(data: Uint8Array): MembershipChange {
  const reader = new ByteReader(data);
  const version = reader.u8();
  if (version !== formatVersion)
    throw new FormatError(`unknown version of a configuration entry: ${version}`);
  const kind = changeCodes[reader.u8()];
  if (kind === undefined) throw new FormatError('unknown kind of configuration entry');
  if (kind === 'leaveJoint') return { kind };
  if (kind === 'alone') return { kind, id: reader.varint() };
  const autoLeave = reader.u8() === 1;
  const operations: MembershipOperation[] = [];
  for (let count = reader.varint(); count > 0; count--) operations.push(readOperation(reader));
  reader.end();
  return kind === 'simple' ? { kind, operations } : { kind, operations, autoLeave };
}

function readOperation(reader: ByteReader): MembershipOperation {
  const kind = operationCodes[reader.u8()];
  if (kind === undefined) throw new FormatError('unknown operation in a configuration entry');
  return { kind, id: reader.varint() };
}
