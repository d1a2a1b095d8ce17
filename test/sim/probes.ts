/**
 * Probes: wrappers around single methods of the code under test, which count, or show to an oracle, what no message and no status shows.
 *
 * They change nothing and are put in once a process; one world runs at a time, and what they see is its. A method that is no longer
 * there is an error at the start, so that no path is lost in silence.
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
import { Admission } from '../../src/slot/admission.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { EarlyApply } from '../../src/slot/async/early-apply.js';
import { Freezer } from '../../src/slot/checkpoint/freezer.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import type { PendingRequest } from '../../src/slot/requests/pending-request.js';
import { Reads } from '../../src/slot/requests/reads.js';
import type { SlotRequest } from '../../src/slot/requests/request.js';
import { RequestTracker } from '../../src/slot/requests/request-tracker.js';
import { Slot } from '../../src/slot/slot.js';
import type { RarePath } from './coverage.js';

/** The world that runs. */
export interface Probed {
  met(path: RarePath): void;
  /** The process whose event this is stood still a moment ago. */
  pausedLately(): boolean;
  readAsked(requests: object, context: number): void;
  readKnown(requests: object, context: number, index: number): void;
  readAtOnce(slot: NodeSlot): void;
  readRan(slot: NodeSlot, group: RequestBody): void;
}

let probed: Probed | undefined;

/** From now on probes count for this world. */
export function probe(world: Probed | undefined): void {
  probed = world;
}

type Method = (this: object, ...given: unknown[]) => unknown;

/** `see` runs around the call: it is handed the object, what was given, and how to call. */
function around(
  prototype: object,
  name: string,
  see: (self: never, given: readonly unknown[], call: () => unknown) => unknown,
): void {
  const methods = prototype as Record<string, Method>;
  const original = methods[name];
  if (original === undefined) throw new Error(`no method ${name} to probe any more`);
  methods[name] = function wrapped(this: object, ...given: unknown[]): unknown {
    const call = (): unknown => original.apply(this, given);
    return probed === undefined ? call() : see(this as never, given, call);
  };
}

function met(path: RarePath, when = true): void {
  if (when) probed?.met(path);
}

around(Raft.prototype, 'hasPromised', (_raft, _given, call) => {
  const pledged = call();
  met('vote refused by a pledge', pledged === true);
  return pledged;
});

around(Progress.prototype, 'windowFull', (_progress, _given, call) => {
  const full = call();
  met('window full', full === true);
  return full;
});

around(Progress.prototype, 'probe', (progress: Progress, _given, call) => {
  met('probe after loss', progress.state === 'replicate');
  return call();
});

around(Leader.prototype, 'propose', (_leader, _given, call) => {
  const result = call() as ReturnType<Leader['propose']>;
  met(
    'proposal refused: uncommitted log full',
    result.kind === 'rejected' && result.reason === 'uncommittedFull',
  );
  return result;
});

around(Leader.prototype, 'leaseHolds', (leader: Leader, _given, call) => {
  const holds = call();
  const rejected = holds === false && leader['hasCommittedInTerm'] && !leader.transfer.leaseRevoked;
  met('lease refused after a pause', rejected && probed!.pausedLately());
  return holds;
});

around(ReadRounds.prototype, 'answerLeased', (rounds: ReadRounds, _given, call) => {
  const before = rounds['queued'].length;
  call();
  met('read served by lease', rounds['queued'].length < before);
});

around(Leader.prototype, 'handOverWhenRemoved', (leader: Leader, _given, call) => {
  const before = leader.transfer.inProgress;
  call();
  met('removed leader hands over', !before && leader.transfer.inProgress);
});

around(Quiescence.prototype, 'fallAsleepWhenAllDo', (rest: Quiescence, _given, call) => {
  const before = rest.quiesced;
  call();
  met('group slept', !before && rest.quiesced);
});

around(Quiescence.prototype, 'use', (rest: Quiescence, _given, call) => {
  met('sleeping leader woken', rest.quiesced);
  return call();
});

around(Raft.prototype, 'suspectLeader', (raft: Raft, [leader], call) => {
  const { quiesced, role, leader: own } = raft.status;
  met('voter suspects its leader', role === 'follower' && own === leader);
  call();
  met('sleeper woken by a node that is gone', quiesced && !raft.status.quiesced);
});

around(Raft.prototype, 'wokenBy', (_raft, _given, call) => {
  const only = call();
  met('sleeper asked for a pre-vote', only === true);
  return only;
});

around(ReadRounds.prototype, 'refuseAll', (rounds: ReadRounds, _given, call) => {
  met('read index round refused', rounds['rounds'].length > 0);
  return call();
});

around(LeadershipTransfer.prototype, 'tick', (transfer: LeadershipTransfer, _given, call) => {
  const before = transfer.inProgress;
  call();
  met('transfer aborted', before && !transfer.inProgress);
});

around(Slot.prototype, 'loadEntries', (_slot, _given, call) => {
  met('load of old entries from the binlog');
  return call();
});

around(EarlyApply.prototype, 'goBackTo', (_ahead, _given, call) => {
  met('async replica rolled back');
  return call();
});

around(Freezer.prototype, 'freeze', (freezer: Freezer, _given, call) => {
  const ready = call();
  met('checkpoint waited for its commit', ready === undefined && freezer['frozen'] !== undefined);
  return ready;
});

around(EntryExecution.prototype, 'go', (_run, _given, call) => {
  const needs = call();
  met('page fault in an entry', needs !== undefined);
  return needs;
});

around(Admission.prototype, 'passedLocks', (_admission, [given], call) => {
  const taken = given as PendingRequest<unknown>;
  met('read served by a follower', taken.request.allowFollowerRead);
  call();
  met('session order held back', taken.state === 'held');
});

const forwarded = new WeakSet<object>();

around(Forwarder.prototype, 'send', (_forwarder, given, call) => {
  const { kind, body } = given[3] as Pick<SlotRequest<unknown>, 'kind' | 'body'>;
  met('forwarded read retried', kind === 'read' && forwarded.has(body));
  forwarded.add(body);
  return call();
});

around(Admission.prototype, 'readNow', (admission, _given, call) => {
  const replies = call();
  // Its index is what was applied; asked and known are one moment.
  if (replies !== undefined) probed!.readAtOnce(admission['slot'] as NodeSlot);
  met('read answered at once', replies !== undefined);
  return replies;
});

around(RequestTracker.prototype, 'askFor', (requests: object, [context], call) => {
  probed!.readAsked(requests, context as number);
  return call();
});

around(RequestTracker.prototype, 'readIndexKnown', (requests: object, [context, index], call) => {
  probed!.readKnown(requests, context as number, index as number);
  return call();
});

around(Reads.prototype, 'repliesTo', (reads, [group], call) => {
  probed!.readRan(reads['slot'] as NodeSlot, group as RequestBody);
  return call();
});

around(ConsistencyChecker.prototype, 'conclude', (_self, _given, call) => {
  met('replica digests compared');
  return call();
});
