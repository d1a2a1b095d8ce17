/** Tests that each of the simulator's checkers detects the violations that it is meant to detect. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSettings } from '../../src/node/config/settings.js';
import type { Node } from '../../src/node/node.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { RaftLog } from '../../src/raft/log.js';
import { createRaftCodec } from '../../src/rpc/codec/raft-codec.js';
import { seededRandom } from '../../src/runtime/random.js';
import { type CommandEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import { encodeDescriptor, toMemberId } from '../../src/slot/model/replica-descriptor.js';
import type { BinlogEntry, BinlogRecord } from '../../src/storage/binlog/binlog.js';
import { ENTRIES_CODEC } from '../../src/storage/binlog/entry-codec.js';
import { openBinlog } from '../../src/storage/binlog/recovery.js';
import { simpleConfiguration } from '../raft/network.js';
import { DurableImage } from './checks/durable-image.js';
import { checkHistory } from './checks/history-checker.js';
import { Invariants } from './checks/invariants.js';
import type { Action } from './checks/key-model.js';
import { Leases } from './checks/leases.js';
import { Ledger } from './checks/ledger.js';
import { Logs } from './checks/logs.js';
import { LostWrites } from './checks/lost-writes.js';
import { Members } from './checks/members.js';
import { Promotions } from './checks/promotions.js';
import { Reads } from './checks/reads.js';
import type { Reporter } from './checks/reporter.js';
import { History } from './history.js';
import { SimFiles } from './sim-files.js';

type Step = readonly [session: string, request: Action, outcome: 'done' | 'unknown', replied?: Action];

/** Records the steps as sequential operations, and returns the violations. */
function violationsOf(key: string, steps: readonly Step[]): readonly string[] {
  const history = new History();
  for (const [session, request, outcome, replied] of steps) {
    history.settle(key, history.begin(key, request, session), outcome, replied);
  }
  return checkHistory(history).violations;
}

const get = (session: string, found: string | null): Step => [
  session,
  { kind: 'get', found: undefined },
  'done',
  { kind: 'get', found },
];
const set = (session: string, value: string): Step => [session, { kind: 'set', value }, 'done'];

test('detects a lost write, a stale read and a value that was never written', () => {
  assert.deepEqual(violationsOf('reg', [set('a', '1'), get('b', '1')]), []);
  assert.equal(violationsOf('reg', [set('a', '1'), get('b', null)]).length, 1);
  assert.equal(violationsOf('reg', [set('a', '1'), set('a', '2'), get('b', '1')]).length, 1);
  assert.equal(violationsOf('reg', [set('a', '1'), get('b', '7')]).length, 1);
});

test('a write with an unknown outcome may be visible or not, but must not disappear again', () => {
  const maybe: Step = ['a', { kind: 'set', value: '1' }, 'unknown'];
  assert.deepEqual(violationsOf('reg', [maybe, get('b', '1')]), []);
  assert.deepEqual(violationsOf('reg', [maybe, get('b', null)]), []);
  assert.equal(violationsOf('reg', [maybe, get('b', '1'), get('b', null)]).length, 1);
});

test('detects a rejected write that took effect', () => {
  const history = new History();
  history.settle('reg', history.begin('reg', { kind: 'set', value: '1' }, 'a'), 'refused');
  history.settle('reg', history.begin('reg', { kind: 'get', found: undefined }, 'b'), 'done', {
    kind: 'get',
    found: '1',
  });
  assert.equal(checkHistory(history).violations.length, 1);
});

test('detects reordering within a session, even among pipelined commands', () => {
  const history = new History();
  const read = history.begin('reg', { kind: 'get', found: undefined }, 'a');
  const write = history.begin('reg', { kind: 'set', value: '1' }, 'a');
  history.settle('reg', write, 'done');
  history.settle('reg', read, 'done', { kind: 'get', found: '1' });
  assert.equal(checkHistory(history).violations.length, 1);
});

test('an expired key must not reappear', () => {
  const vanish: Step = ['the server', { kind: 'vanish', value: '1' }, 'unknown'];
  assert.deepEqual(violationsOf('ttl', [set('a', '1'), vanish, get('b', '1'), get('b', null)]), []);
  assert.equal(violationsOf('ttl', [set('a', '1'), vanish, get('b', null), get('b', '1')]).length, 1);
});

test('detects a lost or duplicated increment or append', () => {
  const add = (result: number): Step => [
    'a',
    { kind: 'increment', result: undefined },
    'done',
    { kind: 'increment', result },
  ];
  assert.deepEqual(violationsOf('count', [add(1), add(2), get('b', '2')]), []);
  assert.ok(violationsOf('count', [add(1), add(1), get('b', '1')]).length > 0);
  const appendOf = (value: string, length: number): Step => [
    'a',
    { kind: 'append', value, length: undefined },
    'done',
    { kind: 'append', value, length },
  ];
  assert.deepEqual(violationsOf('log', [appendOf('a-1;', 4), appendOf('a-2;', 8), get('b', 'a-1;a-2;')]), []);
  assert.ok(violationsOf('log', [appendOf('a-1;', 4), get('b', null)]).length > 0);
  assert.ok(violationsOf('log', [appendOf('a-1;', 4), get('b', 'a-1;a-1;')]).length > 0);
});

function createReporter(): { readonly violations: string[]; readonly createReporter: Reporter } {
  const violations: string[] = [];
  return { violations, createReporter: { fail: (reason) => violations.push(reason), counted: () => {} } };
}

/** A fake replica with a real log, and only the fields that the checkers read. */
class Replica {
  term = 1;
  leads = false;
  appliedIndex = 0;
  readonly log = new RaftLog(
    { compactedIndex: 0, compactedTerm: 0, terms: [], lastIndex: 0, entries: [] },
    0,
    0,
    () => 1 << 20,
  );
  readonly slot: NodeSlot;

  constructor(memberId = 1) {
    const replica = this;
    const configuration = { voters: [1, 2, 3], votersOutgoing: [], learners: [] };
    const seen = {
      descriptor: { groupId: 1, memberId, voters: [1, 2, 3] },
      raft: { state: { log: replica.log, votedFor: 0, configuration } },
      get isLeader() {
        return replica.leads;
      },
      earlyResolution: { isAhead: false },
      get appliedPosition() {
        return { index: replica.appliedIndex };
      },
      get status() {
        const role = replica.leads ? 'leader' : 'follower';
        return { role, term: replica.term, commitIndex: replica.log.commitIndex, configuration };
      },
    };
    Object.defineProperty(seen.raft.state, 'term', { get: () => replica.term });
    this.slot = seen as unknown as NodeSlot;
  }

  /** Merges entries into the log, as a follower does. */
  follow(previous: number, ...entries: readonly (readonly [term: number, text: string])[]): this {
    this.log.merge(
      entries.map(([term, text], i) => ({
        index: previous + 1 + i,
        term,
        kind: 'command' as const,
        data: Buffer.from(text),
      })),
    );
    return this;
  }
}

function logs(): { readonly violations: string[]; readonly observe: (replica: Replica) => number } {
  const { violations, createReporter: own } = createReporter();
  const watch = new Logs(own, { committed: () => {}, opened: () => {} });
  return {
    violations,
    observe: (replica) => {
      watch.observe(replica.slot);
      return violations.length;
    },
  };
}

test('detects two logs that agree on an entry but differ before it', () => {
  const { observe } = logs();
  assert.equal(observe(new Replica().follow(0, [1, 'a'], [2, 'b'])), 0);
  assert.equal(observe(new Replica().follow(0, [1, 'a'], [2, 'b'])), 0);
  assert.equal(observe(new Replica().follow(0, [1, 'x'], [2, 'b'])), 2);
});

test('detects an entry replaced by a different one with the same index and term', () => {
  const { observe } = logs();
  const replica = new Replica().follow(0, [1, 'a'], [1, 'b']);
  assert.equal(observe(replica), 0);
  replica.follow(1, [2, 'c']).follow(1, [3, 'x']);
  assert.equal(observe(replica), 0);
  replica.log['truncateFrom'](2);
  replica.log['cache'].push({ index: 2, term: 3, kind: 'command', data: Buffer.from('y') });
  replica.log.lastIndex = 2;
  assert.equal(observe(replica), 1);
});

test('detects a leader that truncates its log, and truncation of committed entries', () => {
  const { observe, violations } = logs();
  const leader = new Replica().follow(0, [1, 'a'], [1, 'b']);
  leader.leads = true;
  observe(leader);
  leader.follow(1, [2, 'c']);
  assert.equal(observe(leader), 1);
  const follower = new Replica().follow(0, [1, 'a']);
  follower.log.commitTo(1);
  observe(follower);
  follower.log.commitIndex = 0;
  follower.follow(0, [3, 'x']);
  observe(follower);
  assert.ok(violations.some((fault) => fault.includes('committed was 1')));
});

test('detects two entries committed at one index, and a leader that lacks a committed entry', () => {
  const { observe } = logs();
  const [one, other] = [new Replica().follow(0, [1, 'a']), new Replica().follow(0, [2, 'b'])];
  one.log.commitTo(1);
  observe(one);
  other.log.commitTo(1);
  assert.equal(observe(other), 1);
  const late = new Replica();
  late.term = 5;
  late.leads = true;
  assert.equal(observe(late), 2);
});

test('detects a term, commit index or applied index that decreases, and applying beyond the commit index', () => {
  const { observe } = logs();
  const replica = new Replica().follow(0, [1, 'a'], [1, 'b']);
  replica.log.commitTo(2);
  replica.appliedIndex = 1;
  observe(replica);
  replica.term = 0;
  assert.equal(observe(replica), 1);
  replica.log.commitIndex = 1;
  assert.equal(observe(replica), 2);
  replica.appliedIndex = 2;
  assert.equal(observe(replica), 3);
});

test('detects a leader that commits an entry of an earlier term by counting replicas', () => {
  const { observe } = logs();
  const leader = new Replica().follow(0, [1, 'a']);
  leader.term = 2;
  leader.leads = true;
  observe(leader);
  leader.log.commitTo(1);
  assert.equal(observe(leader), 1);
});

test('detects a read index below the commit index at the time of the request', () => {
  const { violations, createReporter: own } = createReporter();
  const reads = new Reads(
    own,
    () => 5,
    () => 5,
  );
  const { slot } = new Replica();
  const requests = {};
  Object.assign(slot, { requests });
  reads.observe(slot);
  for (const [context, index] of [
    [1, 5],
    [2, 4],
  ] as const) {
    reads.requested(requests, context);
    reads.indexKnown(requests, context, index);
  }
  assert.equal(violations.length, 1);
});

function oracles(): { readonly oracles: Invariants; readonly violations: string[] } {
  const { violations, createReporter: own } = createReporter();
  const codec = createRaftCodec(ENTRIES_CODEC);
  const settings = {} as NodeSettings['slot'];
  const trueTime = { nowMs: () => 0, offMsMax: 0, driftMs: () => 0, messageMsMax: 0, suspendedMs: () => 0 };
  const parts = { codec, reporter: own, settings, disks: () => [], trueTime, hasSuspends: false };
  return { oracles: new Invariants(parts), violations };
}

test('detects two leaders in one term', () => {
  const { oracles: watch, violations } = oracles();
  const replica = new Replica();
  replica.leads = true;
  for (const owner of [1001, 2001]) watch.observer(() => owner).statusChanged!(replica.slot);
  assert.equal(violations.length, 1);
});

test('detects two votes in one term, and each vote that is not on disk', () => {
  const { oracles: watch, violations } = oracles();
  const codec = createRaftCodec(ENTRIES_CODEC);
  for (const to of [2, 3]) {
    const message = { kind: 'voteReply', from: 1, to, term: 4, granted: true } as const;
    watch.sent('control', codec.encodeFrames([{ groupId: 1, message }]));
  }
  assert.equal(violations.filter((fault) => fault.includes('voted for')).length, 1);
  assert.equal(violations.filter((fault) => fault.includes('its disk has')).length, 2);
});

test('detects diverging entries, gaps, applying uncommitted entries, and slot time that goes back', () => {
  const entry = (timeMs: number): Buffer =>
    encodeEntry({ featureLevel: 1, timeMs, seedHigh: 1, seedLow: 2, bodies: [] });
  const { oracles: watch, violations } = oracles();
  const [one, other] = [watch.observer(() => 1001), watch.observer(() => 2001)];
  const replica = new Replica();
  replica.log.commitIndex = 9;
  one.entryApplied!(replica.slot, command(1, 1, entry(5)));
  other.entryApplied!(replica.slot, command(1, 1, entry(6)));
  assert.equal(violations.length, 1);
  replica.log.commitIndex = 1;
  one.entryApplied!(replica.slot, command(2, 1, entry(7)));
  assert.equal(violations.length, 2);
  replica.log.commitIndex = 9;
  one.entryApplied!(replica.slot, command(4, 1, entry(8)));
  assert.equal(violations.length, 4);
  const { oracles: clock, violations: back } = oracles();
  const late = clock.observer(() => 1001);
  late.entryApplied!(replica.slot, command(1, 1, entry(9)));
  late.entryApplied!(replica.slot, command(2, 1, entry(8)));
  assert.equal(back.length, 1);
});

test('the durable image shows only synced data, and after a crash only what survived', async () => {
  let syncs = true;
  const files = new SimFiles((label, run) => {
    if (syncs || !label.startsWith('sync ')) queueMicrotask(run);
  });
  const options = { segmentBytes: 1 << 20, binlogBytesMax: 1 << 30, freeBytesMin: 0, onPinned: () => {} };
  const { binlog } = await openBinlog(files, options, () => 0);
  const descriptor = { groupId: 7, tableId: 0, slot: 0, memberId: 1, voters: [1] };
  const entries = (index: number, term: number): BinlogRecord => ({
    kind: 'entries',
    replicaId: 1,
    entries: [{ index, term, kind: 'command', data: Buffer.from('x') }],
  });
  await binlog.append([
    { kind: 'birth', replicaId: 1, descriptor: encodeDescriptor(descriptor) },
    entries(1, 1),
    entries(2, 1),
  ]);
  const image = new DurableImage();
  assert.ok(image.logOf(files, 7, 1)!.holds(2, 1));
  await binlog.append([entries(2, 2)]);
  assert.ok(image.logOf(files, 7, 1)!.holds(2, 2) && !image.logOf(files, 7, 1)!.holds(2, 1));
  syncs = false;
  void binlog.append([entries(3, 2)]);
  await new Promise((resolve) => setImmediate(resolve));
  assert.ok(!image.logOf(files, 7, 1)!.reaches(3));
  files.crash(seededRandom(1), 'drop');
  assert.ok(image.logOf(files, 7, 1)!.holds(2, 2));
});

test('detects a write that is acknowledged but not logged, logged twice, or rejected but logged', () => {
  const entry = (appendOf: string): CommandEntry => {
    const commands = [['SET', 'key', appendOf].map((text) => Buffer.from(text))];
    return { featureLevel: 1, timeMs: 1, seedHigh: 1, seedLow: 1, bodies: [{ kind: 'pipelined', commands }] };
  };
  const { violations, createReporter: own } = createReporter();
  const ledger = new Ledger(own);
  ledger.applied(entry('c1s1.1'));
  ledger.settled(['SET', 'key', 'c1s1.1'], 'done');
  assert.equal(violations.length, 0);
  ledger.settled(['SET', 'key', 'c1s1.2'], 'done');
  assert.equal(violations.length, 1);
  ledger.applied(entry('c1s1.1'));
  assert.equal(violations.length, 2);
  ledger.settled(['SET', 'key', 'c1s1.3'], 'refused');
  ledger.applied(entry('c1s1.3'));
  assert.equal(violations.length, 3);
});

/**
 * The leader of an async group logs three writes. A new leader then replaces the entries after
 * `survivingIndex` and commits.
 */
function lostTail(survivingIndex: number): {
  readonly violations: string[];
  readonly watch: LostWrites;
  readonly node: Node;
} {
  const appendOf = (index: number): string =>
    encodeEntry({
      ...{ featureLevel: 1, timeMs: 1, seedHigh: 1, seedLow: 1 },
      bodies: [
        { kind: 'pipelined', commands: [['SET', 'key', `x${index};`].map((text) => Buffer.from(text))] },
      ],
    }).toString('latin1');
  const { violations, createReporter: own } = createReporter();
  const replica = new Replica();
  Object.assign(replica.slot.descriptor, { isAsync: true });
  const watch = new LostWrites(own, (_groupId, index) => replica.log.term(index));
  replica.leads = true;
  for (const index of [1, 2, 3])
    replica.log.append({ index, term: 1, kind: 'command', data: Buffer.from(appendOf(index), 'latin1') });
  watch.observe(1, replica.slot);
  Object.assign(replica, { leads: false, term: 2 });
  replica.follow(survivingIndex, [2, appendOf(9)]);
  replica.log.commitTo(survivingIndex + 1);
  watch.observe(1, replica.slot);
  const lostWriteStats = { writes: 3 - survivingIndex };
  return {
    violations,
    watch,
    node: { replicas: { all: [replica.slot], lostWriteStats } } as unknown as Node,
  };
}

test('detects an async leader that reports too few or too many lost writes', () => {
  const { violations, watch, node } = lostTail(1);
  watch.checkCounts(1, node);
  assert.deepEqual(violations, []);
  Object.assign(node.replicas.lostWriteStats, { writes: 1 });
  watch.checkCounts(1, node);
  assert.equal(violations.length, 1);
  Object.assign(node.replicas.lostWriteStats, { writes: 3 });
  watch.checkCounts(1, node);
  assert.equal(violations.length, 2);
});

test('accepts a lost suffix of async writes, but detects one that was never logged, or rejected but committed', () => {
  const { violations, watch } = lostTail(1);
  watch.settled(['x1', 'x2', 'x3'], 'done');
  watch.checkLosses();
  assert.deepEqual(violations, []);
  const nowhere = lostTail(1);
  nowhere.watch.settled(['x7'], 'done');
  nowhere.watch.checkLosses();
  assert.equal(nowhere.violations.length, 1);
  const rejected = lostTail(1);
  rejected.watch.settled(['x1'], 'refused');
  rejected.watch.checkLosses();
  assert.equal(rejected.violations.length, 1);
});

test('detects a lease that outlives the election of another leader', () => {
  const { violations, createReporter: reporter } = createReporter();
  const leases = new Leases(reporter);
  let leaseHolds = true;
  const slot = {
    isLeader: true,
    status: { term: 3 },
    descriptor: { groupId: 7 },
    raft: { hasValidLease: () => leaseHolds },
    now: () => 0,
  } as unknown as NodeSlot;
  leases.elected(7, 3);
  leases.elected(8, 9);
  leases.observe(slot);
  assert.deepEqual(violations, [], 'elections in the same term or in another group are harmless');
  leases.elected(7, 4);
  leaseHolds = false;
  leases.observe(slot);
  assert.deepEqual(violations, [], 'a deposed leader without a lease is harmless');
  leaseHolds = true;
  leases.observe(slot);
  assert.equal(violations.length, 1);
});

test('detects a reused member ID, but accepts a new ID on the same node', () => {
  const { violations, createReporter: reporter } = createReporter();
  const members = new Members(reporter);
  members.desired(1, new Set([1, 2, 3]));
  members.desired(1, new Set([1, 3]));
  members.desired(1, new Set([1, 3, toMemberId(2, 1)]));
  members.desired(2, new Set([2]));
  assert.deepEqual(violations, []);
  members.desired(1, new Set([1, 2, 3]));
  assert.equal(violations.length, 1);
});

test('accepts a member that is desired again only while its group has no other', () => {
  for (const [voters, count] of [
    [[1], 0],
    [[1, 2], 1],
    [[2], 1],
  ] as const) {
    const { violations, createReporter: reporter } = createReporter();
    const members = new Members(reporter);
    members.desired(1, new Set([1]));
    members.desired(1, new Set([2]));
    members.led(1, 1, simpleConfiguration(voters));
    members.desired(1, new Set([1]));
    assert.equal(violations.length, count);
  }
});

function command(index: number, term: number, data: Buffer): BinlogEntry {
  return { index, term, kind: 'command', data };
}

test('detects the promotion of a learner that has not acknowledged any entries', () => {
  const failuresAfter = (rejected: boolean): readonly string[] => {
    const failures: string[] = [];
    const promotions = new Promotions({ fail: (reason) => void failures.push(reason), counted: () => {} });
    const state = { configuration: { voters: [1], learners: [2] as number[] } };
    const slot = { descriptor: { groupId: 1 }, raft: { state } } as unknown as NodeSlot;
    promotions.observe(slot);
    const reply = {
      kind: 'appendReply',
      from: 2,
      to: 1,
      term: 1,
      index: 0,
      hintIndex: 0,
      hintTerm: 0,
    } as const;
    promotions.messageSent(1, { ...reply, rejected });
    state.configuration = { voters: [1, 2], learners: [] };
    promotions.observe(slot);
    return failures;
  };
  assert.deepEqual(failuresAfter(false), []);
  assert.match(failuresAfter(true).join(), /was promoted before it had any entries/);
});
