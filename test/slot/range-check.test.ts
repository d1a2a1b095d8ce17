/** A slot accepts only requests for keys that it owns, whatever the sender believes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { releaseStep, type Step } from '../../src/slot/model/internal-commands.js';
import { rowName } from '../../src/slot/model/key-encoding.js';
import { stepGroup } from '../../src/slot/model/request-body.js';
import { ownsRequest } from '../../src/slot/requests/range-check.js';
import { OwnKeys } from '../../src/slot/state/key-ownership.js';

const machine = { keys: (argv: readonly Buffer[]): readonly Buffer[] => argv.slice(1) };

function asked(own: OwnKeys, ...words: readonly string[]): boolean {
  const commands = [words.map((word) => Buffer.from(word))];
  return ownsRequest(own, machine, { group: { kind: 'lone', commands } });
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
  const isTaken = (step: Step): boolean => ownsRequest(own, machine, { group: stepGroup(step) });
  const unit = '1.1.x.1';
  assert.equal(isTaken({ kind: 'lock', unit, exclusive: [], shared: [], waits: true }), false);
  assert.equal(isTaken({ kind: 'commit', unit, effects: Buffer.alloc(0), others: [] }), false);
  assert.ok(isTaken(releaseStep(unit)));
  assert.ok(isTaken({ kind: 'isOpen', unit }));
});

test('a slot that was never split or merged rejects foreign keys, also if the request names no range', () => {
  const own = new OwnKeys();
  const [mine, foreign] = [Buffer.from('a'), Buffer.from('b')];
  own.initialInterval = { from: hash14(mine), to: hash14(mine) + 1 };
  assert.ok(asked(own, 'GET', 'a'));
  assert.ok(asked(own, 'DBSIZE'));
  assert.equal(asked(own, 'MGET', 'a', 'b'), false);
  const stepsOn = (key: Buffer): readonly Step[] => [
    { kind: 'lock', unit: 'u', exclusive: [key], shared: [], waits: true },
    { kind: 'lock', unit: 'u', exclusive: [], shared: [key], waits: true },
    { kind: 'readKeys', keys: [key] },
    { kind: 'readRows', unit: undefined, rows: [rowName(key, false)] },
    { kind: 'compareKeys', seen: [{ mark: '', keys: [key] }], rows: [] },
    { kind: 'copyPages', keys: [key] },
  ];
  for (const key of [mine, foreign])
    for (const step of stepsOn(key))
      assert.equal(ownsRequest(own, machine, { group: stepGroup(step) }), key === mine, step.kind);
});
