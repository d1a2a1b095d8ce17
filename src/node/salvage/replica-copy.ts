/**
 * Salvages each replica: its last checkpoint, and the log entries that follow it without a gap.
 *
 * A replica that has lost anything differs from its peers, and may have forgotten a vote. Unless it is the only one,
 * or the operator has given up on the others, it stays quarantined.
 */
import { stateMachine } from '../../scripting/state-machine.js';
import { encodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import { internalKey, metaKey, nodeKey } from '../../slot/model/key-encoding.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import { formatInterval, type Interval, isSameInterval } from '../../slot/model/position.js';
import { decodeNewSlot, INTERVAL, NEW_SLOT } from '../../slot/model/range-records.js';
import { encodeDescriptor, initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { keysOfBody, type RequestBody } from '../../slot/model/request-body.js';
import type { UndeclaredKeys } from '../../slot/model/txn.js';
import { encodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import type { BinlogRemains } from '../../storage/binlog/recovery.js';
import { u32 } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import type { CorruptionLog } from '../replicas/corrupt-replicas.js';
import { desiredMemberIds } from '../topology/members.js';
import type { FoundReplica } from './inventory.js';
import { finishLostMerges, fitToTopology, type HandoverDeps } from './lost-handovers.js';
import type { SalvageOutput } from './output.js';
import { type KnownParts, keysOfOrphans, PartKeys } from './part-keys.js';
import { hasLosses, type SlotSummary } from './report.js';
import { type CopyDeps, StateCopy } from './state-copy.js';

export interface ReplicaCopyDeps extends CopyDeps, HandoverDeps {
  readonly binlog: BinlogRemains;
  readonly corruptionLog: CorruptionLog;
  readonly isUnsafe: boolean;
  /** The intervals of the groups that get their data when the replicas salvaged so far replay a split. */
  readonly pendingSplits: Map<number, Interval>;
  newStateId(): number;
}

/** Where the replica resumes. Without `meta`, it starts empty and applies its entire log. */
interface Resumption {
  readonly meta: StateMeta | undefined;
  readonly entries: readonly BinlogEntry[];
  /** The readable entries that cannot be applied. */
  readonly dropped: readonly BinlogEntry[];
}

interface SalvagedReplica {
  readonly groupId: number;
  readonly summary: SlotSummary;
  readonly copy: StateCopy;
  readonly known: KnownParts;
}

export async function salvageReplicas(
  deps: ReplicaCopyDeps,
  replicas: readonly FoundReplica[],
): Promise<SlotSummary[]> {
  const salvaged: SalvagedReplica[] = [];
  for (const replica of replicas) salvaged.push(await salvageReplica(deps, replica));
  // A quarantined replica gets its parts back from its peers.
  const lossy = new Map(
    salvaged
      .filter(({ summary }) => hasLosses(summary) && !summary.quarantined)
      .map(({ groupId, known }) => [groupId, known]),
  );
  for (const { copy, known } of salvaged)
    for (const key of keysOfOrphans(known, lossy)) await copy.report(key, 'suspect');
  return salvaged.map(({ summary }) => summary);
}

async function salvageReplica(deps: ReplicaCopyDeps, replica: FoundReplica): Promise<SalvagedReplica> {
  const { descriptor, log, state } = replica;
  const location = deps.view.locate(descriptor.groupId);
  const summary: SlotSummary = {
    table: location?.table.name ?? `#${descriptor.tableId}`,
    slot: location?.slot ?? descriptor.slot,
    keys: 0,
    logEntries: 0,
    lostKeys: 0,
    unnamedKeys: 0,
    isLossCounted: true,
    suspectKeys: 0,
    problems: [],
    quarantined: false,
  };
  const members = location ? desiredMemberIds(location.group) : descriptor.voters;
  const { meta, entries: logged, dropped } = await planResumption(deps, replica, members, summary);
  const stateId = (meta && state?.stateId) ?? deps.newStateId();
  const mayLackRange = hasLosses(summary) || (await deps.source.mayBeLost(internalKey(stateId, INTERVAL)));
  const handover =
    (meta && mayLackRange ? fitToTopology(deps, replica, stateId, logged) : undefined) ??
    (await finishLostMerges(deps, { ...replica, state: meta && state }, logged));
  for (const interval of handover?.outdated ?? []) reportOutdated(summary, interval);
  const entries = handover?.entries ?? logged;
  summary.logEntries = entries.length;
  const copy = new StateCopy(deps, stateId, summary, handover);
  const pending = requestsOf(entries);
  if (meta !== undefined) {
    if (state?.isMappingLost) summary.problems.push('the record of where its keys are stored is lost');
    if (deps.source.hasUnknownGaps)
      summary.problems.push('any key may be outdated, because a table file is incomplete');
    await copy.run(handover?.keys ?? meta.keys, pending.length);
  }
  const parts = new PartKeys(copy.internal);
  const partKeys = [...parts.follow(pending), ...parts.unresolvedKeys];
  const salvaged = { groupId: descriptor.groupId, summary, copy, known: parts.known() };
  if (meta !== undefined || handover !== undefined)
    await reportDependents(copy, summary, pending, partKeys, descriptor.isByRange === true);
  if (!handover?.isClipped) await notePendingSplits(deps, stateId, pending);
  await reportDropped(copy, parts, requestsOf(dropped));
  const recorded = log && deps.corruptionLog.get(log.replicaId);
  if (recorded !== undefined) summary.problems.push(`the node had quarantined the replica: ${recorded}`);
  const voters = meta?.configuration.voters ?? members;
  const hasPeers = voters.some((member) => member !== descriptor.memberId);
  summary.quarantined = hasLosses(summary) && hasPeers && !deps.isUnsafe;
  const { output } = deps;
  if (output === undefined) return salvaged;
  if (meta !== undefined && hasLosses(summary)) await output.markAsSalvaged(stateId);
  const replicaId = await writeReplica(
    output,
    replica,
    stateId,
    meta && { ...meta, keys: summary.keys },
    entries,
  );
  if (summary.quarantined)
    output.quarantined.push({ replicaId, why: recorded ?? 'a salvage found that it has lost data' });
  return salvaged;
}

async function planResumption(
  { binlog, source, view, pendingSplits }: ReplicaCopyDeps,
  { descriptor, log, state }: FoundReplica,
  voters: readonly number[],
  summary: SlotSummary,
): Promise<Resumption> {
  const { problems } = summary;
  const stored =
    state?.meta && !(await source.mayBeOutdated(metaKey(state.stateId))) ? state.meta : undefined;
  const logProblem = log === undefined ? 'its log is missing' : log.corruptionReason;
  if (logProblem !== undefined) problems.push(`recent writes may be lost: ${logProblem}`);
  if (stored === undefined && (logProblem !== undefined || log!.compactedIndex > 0)) {
    summary.isLossCounted = false;
    const dropped =
      log === undefined
        ? []
        : await binlog.entriesAfter(
            log.replicaId,
            Math.max(log.compactedIndex, state?.meta?.appliedIndex ?? 0),
          );
    const inherited = pendingSplits.get(descriptor.groupId);
    const isUnchanged = isSameInterval(inherited, view.expectedRange(descriptor.groupId) ?? inherited);
    if (state === undefined && inherited !== undefined && isUnchanged) {
      reportOutdated(summary, inherited);
      // A split hands its rows only to a replica that has neither a state nor a log.
      problems.push('it gets its keys when the node repeats a split; the writes since that split are lost');
      return { meta: undefined, entries: [], dropped };
    }
    // It is unknown which entries the rows reflect, and none may be applied twice.
    problems.push(
      state === undefined
        ? 'its own checkpoint was not found'
        : 'the position of its last checkpoint is lost',
    );
    const appliedIndex = Math.max(1, log?.lastIndex ?? 0);
    const appliedTerm = log?.termOf(appliedIndex) ?? 1;
    const defaults = { timeMs: 0, keys: 0, configuration: initialConfiguration({ voters }) };
    return { meta: { ...defaults, ...state?.meta, appliedIndex, appliedTerm }, entries: [], dropped };
  }
  const { appliedIndex = 0, appliedTerm = 0 } = stored ?? {};
  const found = log === undefined ? [] : await binlog.entriesAfter(log.replicaId, appliedIndex);
  const gapAt = found.findIndex(
    ({ index, term }, at) => index !== appliedIndex + at + 1 || term < (found[at - 1]?.term ?? appliedTerm),
  );
  if (gapAt < 0) return { meta: stored, entries: found, dropped: [] };
  problems.push(
    `${plural(found.at(-1)!.index - appliedIndex - gapAt, 'log entry', 'log entries')} cannot be applied`,
  );
  return { meta: stored, entries: found.slice(0, gapAt), dropped: found.slice(gapAt) };
}

async function notePendingSplits(
  { source, pendingSplits }: ReplicaCopyDeps,
  stateId: number,
  pending: readonly RequestBody[],
): Promise<void> {
  const applied = await source.get(internalKey(stateId, NEW_SLOT));
  const newSlots = pending.flatMap((request) =>
    request.kind === 'step' && request.command.kind === 'split' ? request.command.newSlot : [],
  );
  if (applied !== undefined) newSlots.push(decodeNewSlot(applied));
  for (const { groupId, interval } of newSlots) pendingSplits.set(groupId, interval);
}

function reportOutdated(summary: SlotSummary, interval: Interval): void {
  summary.isLossCounted = false;
  summary.problems.push(`any key in range ${formatInterval(interval)} may be outdated or missing`);
}

function requestsOf(entries: readonly BinlogEntry[]): readonly RequestBody[] {
  return entries.flatMap(({ kind, data }) => (kind === 'command' ? decodeEntry(data).bodies : []));
}

/** An unresolved part may have lost its resolution too, which the other slots do not remember for long. */
async function reportDropped(
  copy: StateCopy,
  parts: PartKeys,
  requests: readonly RequestBody[],
): Promise<void> {
  const keys = [
    ...requests.flatMap((request) => keysOfBody(request, stateMachine)),
    ...parts.follow(requests),
  ];
  if (requests.length > 0) pushAll(keys, parts.unresolvedKeys);
  for (const key of keys) await copy.report(key, 'suspect');
}

/**
 * The node will apply the requests without the lost keys, so their results may differ from the original ones. What a
 * part does to each of `partKeys` depends only on that key.
 */
async function reportDependents(
  copy: StateCopy,
  summary: SlotSummary,
  requests: readonly RequestBody[],
  partKeys: readonly Buffer[],
  isByRange: boolean,
): Promise<void> {
  for (const key of partKeys) if (await copy.isUnreliable(key, isByRange)) await copy.report(key, 'suspect');
  let hasUnknownWrites = false;
  for (const { keys, undeclared } of requests.flatMap(accessesOf)) {
    const mayReadLostKey = undeclared !== undefined && hasLosses(summary);
    hasUnknownWrites ||= mayReadLostKey && undeclared === 'claimed';
    const areUnreliable = await Promise.all(keys.map((key) => copy.isUnreliable(key, isByRange)));
    if (mayReadLostKey || areUnreliable.includes(true))
      for (const key of keys) await copy.report(key, 'suspect');
  }
  if (hasUnknownWrites)
    summary.problems.push(
      'scripts in its log run again, so any key that they write without declaring it may be wrong',
    );
}

function accessesOf(
  request: RequestBody,
): readonly { keys: readonly Buffer[]; undeclared?: UndeclaredKeys | undefined }[] {
  if (request.kind === 'step') return [{ keys: keysOfBody(request, stateMachine) }];
  return request.commands
    .filter((argv) => !stateMachine.isBlind?.(argv))
    .map((argv) => ({ keys: stateMachine.keys(argv), undeclared: stateMachine.undeclaredKeys?.(argv) }));
}

/** Writes the replica's log as if its state had arrived in a snapshot. Returns its new replica id. */
async function writeReplica(
  output: SalvageOutput,
  { descriptor, log }: FoundReplica,
  stateId: number,
  meta: StateMeta | undefined,
  entries: readonly BinlogEntry[],
): Promise<number> {
  const { binlog } = output;
  const replicaId = binlog.lastReplicaId + 1;
  const { appliedIndex: index = 0, appliedTerm: term = 0 } = meta ?? {};
  await binlog.append([{ kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) }]);
  if (meta !== undefined) {
    await output.put(metaKey(stateId), encodeMeta(meta));
    await output.put(nodeKey('state', replicaId), u32(stateId));
    await binlog.append([
      { kind: 'snapshot', replicaId, index, term, metadata: encodeSnapshotRecord(stateId) },
    ]);
  }
  await Promise.all(
    entries.map((entry) => binlog.append([{ kind: 'entries', replicaId, entries: [entry] }])),
  );
  const last = entries.at(-1) ?? { index, term };
  const stored = log?.hardState?.value;
  const hardState = stored && stored.term >= last.term ? stored : { term: last.term, votedFor: 0, commit: 0 };
  await binlog.append([
    { kind: 'hardState', replicaId, ...hardState, commit: Math.min(hardState.commit, last.index) },
  ]);
  return replicaId;
}
