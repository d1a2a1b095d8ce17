/**
 * Probes: wrappers around individual methods of the code under test. They count rare paths and report events
 * to the checkers that no message or status reveals.
 *
 * Probes do not change behavior. They are installed once per process and report to the one simulation that is
 * running. If a probed method no longer exists, loading this module throws, so that coverage is never lost
 * silently.
 */
import { ConsistencyChecker } from '../../src/node/consistency/checker.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { Forwarder } from '../../src/node/routing/forwarder.js';
import { Leader } from '../../src/raft/leader.js';
import { LeadershipTransfer } from '../../src/raft/leadership-transfer.js';
import { Progress } from '../../src/raft/progress.js';
import { Quiescence } from '../../src/raft/quiescence.js';
import { Raft } from '../../src/raft/raft.js';
import { ReadRounds } from '../../src/raft/read-index.js';
import { CellScan } from '../../src/search/engine/cell-scan.js';
import { straddles } from '../../src/search/state/records.js';
import type { VectorSummary } from '../../src/search/storage/run.js';
import { IndexWriter } from '../../src/search/writer/index-writer.js';
import type { MergePlan } from '../../src/search/writer/merge-policy.js';
import { SegmentSet } from '../../src/search/writer/segment-set.js';
import { Admission } from '../../src/slot/admission.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { Freezer } from '../../src/slot/checkpoint/freezer.js';
import { Rollback } from '../../src/slot/checkpoint/rollback.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import type { PendingRequest } from '../../src/slot/requests/pending-request.js';
import { Reads } from '../../src/slot/requests/reads.js';
import type { SlotRequest } from '../../src/slot/requests/request.js';
import { RequestTracker } from '../../src/slot/requests/request-tracker.js';
import { Slot } from '../../src/slot/slot.js';
import { FileCollector } from '../../src/storage/values/file-collector.js';
import { ValueFiles } from '../../src/storage/values/value-files.js';
import type { RarePath } from './coverage.js';

/** Receives the probes' events. Implemented by the running simulation. */
export interface ProbeListener {
  cover(path: RarePath): void;
  /** Counts an event that only some scenarios can reach. */
  counted(what: string): void;
  /** Returns true if the process of the current event was paused a moment ago. */
  wasRecentlyPaused(): boolean;
  readRequested(requests: object, context: number): void;
  readIndexKnown(requests: object, context: number, index: number): void;
  readServedImmediately(slot: NodeSlot): void;
  readExecuted(slot: NodeSlot, body: RequestBody): void;
}

let listener: ProbeListener | undefined;

/** Slots of a second cluster, such as a restored one, whose reads the listener must not check. */
export const unprobedSlots = new WeakSet<object>();

/** Directs all probes to this listener. */
export function setProbeListener(sim: ProbeListener | undefined): void {
  listener = sim;
}

type Method = (this: object, ...args: unknown[]) => unknown;

/** Wraps a method. `wrapper` receives the object, the arguments, and a function that calls the original. */
function around(
  prototype: object,
  name: string,
  wrapper: (self: never, args: readonly unknown[], call: () => unknown) => unknown,
): void {
  const methods = prototype as Record<string, Method>;
  const original = methods[name];
  if (original === undefined) throw new Error(`cannot install probe: method ${name} no longer exists`);
  methods[name] = function wrapped(this: object, ...args: unknown[]): unknown {
    const call = (): unknown => original.apply(this, args);
    return listener === undefined ? call() : wrapper(this as never, args, call);
  };
}

function cover(path: RarePath, when = true): void {
  if (when) listener?.cover(path);
}

around(Raft.prototype, 'isVoteBlockedByLease', (_raft, _args, call) => {
  const promised = call();
  cover('vote rejected because of a promise', promised === true);
  return promised;
});

around(Progress.prototype, 'isWindowFull', (_progress, _args, call) => {
  const full = call();
  cover('window full', full === true);
  return full;
});

around(Progress.prototype, 'becomeProbe', (progress: Progress, _args, call) => {
  cover('probe after loss', progress.state === 'replicate');
  return call();
});

around(Leader.prototype, 'propose', (_leader, _args, call) => {
  const result = call() as ReturnType<Leader['propose']>;
  cover(
    'proposal rejected: uncommitted log full',
    result.kind === 'rejected' && result.reason === 'uncommittedFull',
  );
  return result;
});

around(Leader.prototype, 'hasValidLease', (leader: Leader, _args, call) => {
  const holds = call();
  const rejected = holds === false && leader['hasCommittedInTerm'] && !leader.transfer.leaseRevoked;
  cover('lease invalid after a pause', rejected && listener!.wasRecentlyPaused());
  return holds;
});

around(ReadRounds.prototype, 'releaseByLease', (rounds: ReadRounds, _args, call) => {
  const before = rounds['queued'].length;
  call();
  cover('read served by lease', rounds['queued'].length < before);
});

around(Leader.prototype, 'maybeTransferAfterRemoval', (leader: Leader, _args, call) => {
  const before = leader.transfer.inProgress;
  call();
  cover('removed leader transfers leadership', !before && leader.transfer.inProgress);
});

around(Quiescence.prototype, 'maybeQuiesce', (quiescence: Quiescence, _args, call) => {
  const before = quiescence.quiesced;
  call();
  cover('group quiesced', !before && quiescence.quiesced);
});

around(Quiescence.prototype, 'recordActivity', (quiescence: Quiescence, _args, call) => {
  cover('quiesced leader woken', quiescence.quiesced);
  return call();
});

around(Raft.prototype, 'suspectLeader', (raft: Raft, [leader], call) => {
  const { quiesced, role, leader: own } = raft.status;
  cover('voter suspects its leader', role === 'follower' && own === leader);
  call();
  cover('quiesced follower woken by node failure', quiesced && !raft.status.quiesced);
});

around(Raft.prototype, 'handleVoteWhileQuiesced', (_raft, _args, call) => {
  const only = call();
  cover('quiesced follower received pre-vote', only === true);
  return only;
});

around(ReadRounds.prototype, 'rejectAll', (rounds: ReadRounds, _args, call) => {
  cover('read index round rejected', rounds['rounds'].length > 0);
  return call();
});

around(LeadershipTransfer.prototype, 'tick', (transfer: LeadershipTransfer, _args, call) => {
  const before = transfer.inProgress;
  call();
  cover('transfer aborted', before && !transfer.inProgress);
});

around(Slot.prototype, 'loadEntries', (_slot, _args, call) => {
  cover('load of old entries from the binlog');
  return call();
});

around(Rollback.prototype, 'restoreCheckpoint', (rollback: Rollback, _args, call) => {
  const { isAsync } = (rollback['deps'] as Slot<unknown>).descriptor;
  cover(isAsync ? 'async replica rolled back' : 'early resolution rolled back');
  return call();
});

around(Freezer.prototype, 'freeze', (freezer: Freezer, _args, call) => {
  const ready = call();
  cover('checkpoint waited for its commit', ready === undefined && freezer['frozen'] !== undefined);
  return ready;
});

around(EntryExecution.prototype, 'resume', (_run, _args, call) => {
  const needs = call();
  cover('page fault in an entry', needs !== undefined);
  return needs;
});

around(Admission.prototype, 'onLocksCleared', (_admission, [args], call) => {
  const pending = args as PendingRequest<unknown>;
  cover('read served by a follower', pending.request.allowFollowerRead);
  call();
  cover('session order held back', pending.state === 'held');
});

const forwarded = new WeakSet<object>();

around(Forwarder.prototype, 'send', (_forwarder, args, call) => {
  const { kind, body } = args[3] as Pick<SlotRequest<unknown>, 'kind' | 'body'>;
  cover('forwarded read retried', kind === 'read' && forwarded.has(body));
  forwarded.add(body);
  return call();
});

around(Admission.prototype, 'tryReadNow', (admission, _args, call) => {
  const replies = call();
  // The read uses the applied index, so it is requested and served at the same moment.
  if (replies !== undefined && !unprobedSlots.has(admission['slot']))
    listener!.readServedImmediately(admission['slot'] as NodeSlot);
  cover('read served immediately', replies !== undefined);
  return replies;
});

around(RequestTracker.prototype, 'startReadIndexRound', (requests: object, [context], call) => {
  listener!.readRequested(requests, context as number);
  return call();
});

around(RequestTracker.prototype, 'onReadIndex', (requests: object, [context, index], call) => {
  listener!.readIndexKnown(requests, context as number, index as number);
  return call();
});

around(Reads.prototype, 'execute', (reads, [body], call) => {
  if (!unprobedSlots.has(reads['slot']))
    listener!.readExecuted(reads['slot'] as NodeSlot, body as RequestBody);
  return call();
});

around(ConsistencyChecker.prototype, 'concludeStep', (_self, _args, call) => {
  cover('replica digests compared');
  return call();
});

around(FileCollector.prototype, 'filterLive', (_collector, _args, call) => {
  const lookup = call() as Promise<readonly unknown[]>;
  // The caller receives the original promise, so that the probe does not delay it or hide its failure.
  lookup.then(
    (live) => cover('live value found by garbage collection', live.length > 0),
    () => {},
  );
  return lookup;
});

around(ValueFiles.prototype, 'remove', (_files, _args, call) => {
  cover('value log file collected');
  return call();
});

around(IndexWriter.prototype, 'runCommit', (_writer, _args, call) => {
  listener!.counted('index commits');
  return call();
});

around(SegmentSet.prototype, 'install', (set: SegmentSet, [plan], call) => {
  const { segments, firstRun } = plan as MergePlan;
  const { runs, extent } = segments[0]!;
  const kind =
    firstRun > 0
      ? 'patches merged'
      : straddles(extent, set.boundary)
        ? 'segments divided'
        : 'segments merged';
  if (runs[firstRun]!.isStored) listener!.counted(`index ${kind}`);
  return call();
});

around(CellScan.prototype, 'scanNearestCell', (_scan, [source], call) => {
  if ((source as VectorSummary).cells > 1) listener!.counted('index clusters scanned');
  return call();
});
