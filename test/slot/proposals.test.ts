/** Tests when a leader records its slot's key range in the log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { decodeEntry } from '../../src/slot/model/log-entry.js';
import { Proposals } from '../../src/slot/requests/proposals.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';

/** Proposes two clock entries, and returns the kinds of the internal commands that were logged with them. */
function loggedCommands(change: Partial<KeyOwnership>): string[] {
  const ownership = Object.assign(new KeyOwnership(), { initialInterval: { from: 0, to: 100 } }, change);
  const entries: Buffer[] = [];
  const slot = {
    env: { random: seededRandom(1), monotonicMs: () => 0 },
    peers: { featureLevel: () => FEATURE_LEVEL },
    raft: { term: 1, propose: (data: Buffer) => ({ kind: 'accepted', index: entries.push(data) }) },
    clock: { lastStampMs: 0 },
    state: { ownership },
    earlyResolution: { logAlone: () => {} },
  };
  const proposals = new Proposals(slot as never, undefined as never);
  proposals.proposeClockEntry(1);
  proposals.proposeClockEntry(2);
  return entries
    .flatMap((data) => decodeEntry(data).bodies)
    .map((body) => (body.kind === 'step' ? body.command.kind : body.kind));
}

test('a leader logs the range once, unless the log already has it', () => {
  assert.deepEqual(loggedCommands({}), ['initialRange']);
  assert.deepEqual(loggedCommands({ isLogged: true }), []);
});

test('a slot that was merged away does not log its former range again', () => {
  assert.deepEqual(loggedCommands({ mergeTarget: { groupId: 1, isComplete: true } }), []);
});
