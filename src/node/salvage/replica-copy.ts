/**
 * Salvages one replica: its last checkpoint, and the log entries that follow it without a gap.
 *
 * A replica that has lost anything differs from its peers, and may have forgotten a vote. Unless it is the only one,
 * or the operator has given up on the others, it stays quarantined.
 */
import { stateMachine } from '../../scripting/state-machine.js';
import { encodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import { internalKey, metaKey, nodeKey } from '../../slot/model/key-encoding.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import { decodeNewSlot, NEW_SLOT } from '../../slot/model/range-records.js';
import { encodeDescriptor, initialConfiguration } from '../../slot/model/replica-descriptor.js';
import { keysOfBody, type RequestBody } from '../../slot/model/request-body.js';
import { encodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import type { BinlogRemains } from '../../storage/binlog/recovery.js';
import { u32 } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';
import type { CorruptionLog } from '../replicas/corrupt-replicas.js';
import { desiredMemberIds } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { FoundReplica } from './inventory.js';
import { finishLostMerges, type MergeDeps } from './lost-merges.js';
import type { SalvageOutput } from './output.js';
import { hasLosses, type SlotSummary } from './report.js';
import { type CopyDeps, StateCopy } from './state-copy.js';

export interface ReplicaCopyDeps extends CopyDeps, MergeDeps {
  readonly binlog: BinlogRemains;
  readonly view: TopologyView;
  readonly corruptionLog: CorruptionLog;
  readonly isUnsafe: boolean;
  /** The groups that get their data when the replicas salvaged so far replay a split. */
  readonly pendingSplits: Set<number>;
  newStateId(): number;
}

/** Where the replica resumes. Without `meta`, it starts empty and applies its entire log. */
interface Resumption {
  readonly meta: StateMeta | undefined;
  readonly entries: readonly BinlogEntry[];
  /** The readable entries that cannot be applied. */
  readonly dropped: readonly BinlogEntry[];
}

export async function salvageReplica(deps: ReplicaCopyDeps, replica: FoundReplica): Promise<SlotSummary> {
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
  const merge = await finishLostMerges(deps, descriptor.tableId, meta && state, logged);
  if (merge !== undefined)
    summary.problems.push('recent writes may be lost: the log of a slot that was merged into it is gone');
  const entries = merge?.entries ?? logged;
  summary.logEntries = entries.length;
  const stateId = (meta && state?.stateId) ?? deps.newStateId();
  const copy = new StateCopy(deps, stateId, summary);
  const pending = requestsOf(entries);
  if (meta !== undefined) {
    if (state?.isMappingLost) summary.problems.push('the record of where its keys are stored is lost');
    if (deps.source.hasUnknownGaps)
      summary.problems.push('any key may be outdated, because a table file is incomplete');
    await copy.run(meta.keys + (merge?.addedKeys ?? 0), pending.length, merge);
    for (const request of pending) await reportDependents(copy, request, descriptor.isByRange === true);
  }
  await notePendingSplits(deps, stateId, pending);
  for (const request of requestsOf(dropped))
    for (const key of keysOfBody(request, stateMachine)) await copy.report(key, 'suspect');
  const recorded = log && deps.corruptionLog.get(log.replicaId);
  if (recorded !== undefined) summary.problems.push(`the node had quarantined the replica: ${recorded}`);
  const voters = meta?.configuration.voters ?? members;
  const hasPeers = voters.some((member) => member !== descriptor.memberId);
  summary.quarantined = hasLosses(summary) && hasPeers && !deps.isUnsafe;
  const { output } = deps;
  if (output === undefined) return summary;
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
  return summary;
}

async function planResumption(
  { binlog, source, pendingSplits }: ReplicaCopyDeps,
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
    if (state === undefined && pendingSplits.has(descriptor.groupId)) {
      // A split hands its rows only to a replica that has neither a state nor a log.
      problems.push('it gets its keys when the node repeats a split; the writes since that split are lost');
      return { meta: undefined, entries: [], dropped };
    }
    // It is unknown which entries the rows reflect, and none may be applied twice.
    problems.push(
      state === undefined ? 'its data was not found' : 'the position of its last checkpoint is lost',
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
  if (applied !== undefined) pendingSplits.add(decodeNewSlot(applied).groupId);
  for (const request of pending)
    if (request.kind === 'step' && request.command.kind === 'split')
      pendingSplits.add(request.command.newSlot.groupId);
}

function requestsOf(entries: readonly BinlogEntry[]): readonly RequestBody[] {
  return entries.flatMap(({ kind, data }) => (kind === 'command' ? decodeEntry(data).bodies : []));
}

/** The node will apply the request without the lost keys, so its result may differ from the original one. */
async function reportDependents(copy: StateCopy, request: RequestBody, isByRange: boolean): Promise<void> {
  const groups =
    request.kind === 'step'
      ? [keysOfBody(request, stateMachine)]
      : request.commands
          .filter((argv) => !stateMachine.isBlindWrite?.(argv))
          .map((argv) => stateMachine.keys(argv));
  for (const keys of groups) {
    const areUnreliable = await Promise.all(keys.map((key) => copy.isUnreliable(key, isByRange)));
    if (areUnreliable.includes(true)) for (const key of keys) await copy.report(key, 'suspect');
  }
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
