/** A slot accepts only requests for keys that it owns, whatever the sender believes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { type InternalCommand, releaseLocksCommand } from '../../src/slot/model/internal-commands.js';
import { rowName } from '../../src/slot/model/key-encoding.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { ownsRequest } from '../../src/slot/requests/range-check.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';

const machine = { keys: (argv: readonly Buffer[]): readonly Buffer[] => argv.slice(1) };

function asked(own: KeyOwnership, ...words: readonly string[]): boolean {
  const commands = [words.map((word) => Buffer.from(word))];
  return ownsRequest(own, machine, { body: { kind: 'pipelined', commands } });
}

test('a slot has the keys of its own hash slots, whatever its table has', () => {
  const own = new KeyOwnership();
  assert.ok(asked(own, 'GET', 'a'));
  const hash = hash14(Buffer.from('a'));
  own.interval = { from: hash, to: hash + 1 };
  assert.ok(asked(own, 'GET', 'a'));
  assert.equal(asked(own, 'GET', 'b'), false);
});

test('a unit can neither begin nor be decided where all keys were taken in by another slot, but it can end there', () => {
  const own = new KeyOwnership();
  own.mergeTarget = { groupId: 1, isComplete: true };
  const isTaken = (step: InternalCommand): boolean =>
    ownsRequest(own, machine, { body: internalBatch(step) });
  const txnId = '1.1.x.1';
  assert.equal(isTaken({ kind: 'lock', txnId, exclusive: [], shared: [], waits: true }), false);
  assert.equal(isTaken({ kind: 'commit', txnId, writeSet: Buffer.alloc(0), participants: [] }), false);
  assert.ok(isTaken(releaseLocksCommand(txnId)));
  assert.ok(isTaken({ kind: 'isOpen', txnId }));
});

test('a slot that was never split or merged rejects foreign keys, also if the request names no range', () => {
  const own = new KeyOwnership();
  const [mine, foreign] = [Buffer.from('a'), Buffer.from('b')];
  own.initialInterval = { from: hash14(mine), to: hash14(mine) + 1 };
  assert.ok(asked(own, 'GET', 'a'));
  assert.ok(asked(own, 'DBSIZE'));
  assert.equal(asked(own, 'MGET', 'a', 'b'), false);
  const stepsOn = (key: Buffer): readonly InternalCommand[] => [
    { kind: 'lock', txnId: 'u', exclusive: [key], shared: [], waits: true },
    { kind: 'lock', txnId: 'u', exclusive: [], shared: [key], waits: true },
    { kind: 'readKeys', keys: [key] },
    { kind: 'readRows', txnId: undefined, rows: [rowName(key, false)] },
    { kind: 'compareKeys', readSets: [{ readVersion: '', keys: [key] }], rows: [] },
    { kind: 'copyPages', keys: [key] },
  ];
  for (const key of [mine, foreign])
    for (const step of stepsOn(key))
      assert.equal(ownsRequest(own, machine, { body: internalBatch(step) }), key === mine, step.kind);
});
