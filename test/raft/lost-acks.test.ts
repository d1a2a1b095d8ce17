/**
 * Tests the detection of a rolled-back disk. A heartbeat never carries a commit index beyond what the
 * follower has acknowledged, so a follower with a shorter log has lost entries and must report that.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Message } from '../../src/raft/message.js';
import { append, createRaft, entry } from './core.js';

const heartbeat = (commit: number, term: number): Message => ({
  kind: 'heartbeat',
  from: 2,
  to: 1,
  term,
  commit,
  readRound: 0,
  sentAtMs: 0,
  quiesce: false,
});

test('a follower reports acknowledged entries that are missing from its log', () => {
  const raft = createRaft({ restarted: true }, [entry(1, 1), entry(2, 1, 'a')]);
  raft.step(heartbeat(4, 1), 0);
  assert.equal(raft.ready()?.lostAckedIndex, 4);
  assert.equal(raft.ready()?.lostAckedIndex ?? 0, 0, 'reported only once');
});

test('nothing is reported for entries that are present or being saved, or for a leader of an older term', () => {
  const raft = createRaft({}, [entry(1, 1), entry(2, 1, 'a')]);
  raft.step(append([entry(3, 1, 'b')], [2, 1], 2), 0);
  raft.step(heartbeat(3, 1), 0);
  assert.equal(raft.ready()?.lostAckedIndex, 0);
  const later = createRaft({ hardState: { term: 5, votedFor: 0, commit: 0 } }, [entry(1, 1)]);
  later.step(heartbeat(9, 4), 0);
  assert.equal(later.ready()?.lostAckedIndex ?? 0, 0);
});

test('an append beyond the end of the log is not evidence of lost entries', () => {
  const raft = createRaft({}, [entry(1, 1)]);
  raft.step(append([entry(9, 1, 'far ahead')], [8, 1], 8), 0);
  assert.equal(raft.ready()?.lostAckedIndex, 0);
});
