/** What a slot takes on once it was split or merged, and what belongs to others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isHere } from '../../src/slot/admission.js';
import { stepGroup } from '../../src/slot/model/group.js';
import { hash14 } from '../../src/slot/model/hash.js';
import { releaseStep, type Step } from '../../src/slot/model/steps.js';
import { OwnKeys } from '../../src/slot/state/own-keys.js';

const machine = { keys: (argv: readonly Buffer[]): readonly Buffer[] => argv.slice(1) };

function asked(own: OwnKeys, ...words: readonly string[]): boolean {
  const commands = [words.map((word) => Buffer.from(word))];
  return isHere(own, machine, { group: { kind: 'lone', commands } });
}

test('a slot has the keys of its own hash slots, whatever its table has', () => {
  const own = new OwnKeys();
  assert.ok(asked(own, 'GET', 'a'));
  const hash = hash14(Buffer.from('a'));
  own.interval = { from: hash, to: hash + 1 };
  assert.ok(asked(own, 'GET', 'a'));
  assert.equal(asked(own, 'GET', 'b'), false);
});

test('a unit can neither begin nor be decided where all keys were taken in by another slot, but it can end there', () => {
  const own = new OwnKeys();
  own.mergeTarget = { groupId: 1, hasAll: true };
  const isTaken = (step: Step): boolean => isHere(own, machine, { group: stepGroup(step) });
  const unit = '1.1.x.1';
  assert.equal(isTaken({ kind: 'lock', unit, exclusive: [], shared: [], waits: true }), false);
  assert.equal(isTaken({ kind: 'commit', unit, effects: Buffer.alloc(0), others: [] }), false);
  assert.ok(isTaken(releaseStep(unit)));
  assert.ok(isTaken({ kind: 'isOpen', unit }));
});
