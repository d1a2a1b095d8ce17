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

function accepts(ownership: KeyOwnership, ...args: readonly string[]): boolean {
  const commands = [args.map((arg) => Buffer.from(arg))];
  return ownsRequest(ownership, machine, { body: { kind: 'pipelined', commands } });
}

test('a slot owns only the keys of its own hash slots', () => {
  const ownership = new KeyOwnership();
  assert.ok(accepts(ownership, 'GET', 'a'));
  const hash = hash14(Buffer.from('a'));
  ownership.interval = { from: hash, to: hash + 1 };
  assert.ok(accepts(ownership, 'GET', 'a'));
  assert.equal(accepts(ownership, 'GET', 'b'), false);
});

test('a slot that was merged away rejects lock and commit, but accepts releases and status checks', () => {
  const ownership = new KeyOwnership();
  ownership.mergeTarget = { groupId: 1, isComplete: true };
  const isAccepted = (command: InternalCommand): boolean =>
    ownsRequest(ownership, machine, { body: internalBatch(command) });
  const txnId = '1.1.x.1';
  assert.equal(isAccepted({ kind: 'lock', txnId, exclusive: [], shared: [], waits: true }), false);
  assert.equal(isAccepted({ kind: 'commit', txnId, writeSet: Buffer.alloc(0), participants: [] }), false);
  assert.ok(isAccepted(releaseLocksCommand(txnId)));
  assert.ok(isAccepted({ kind: 'isOpen', txnId }));
});

test('a slot that was never split or merged rejects foreign keys, also if the request names no range', () => {
  const ownership = new KeyOwnership();
  const [mine, foreign] = [Buffer.from('a'), Buffer.from('b')];
  ownership.initialInterval = { from: hash14(mine), to: hash14(mine) + 1 };
  assert.ok(accepts(ownership, 'GET', 'a'));
  assert.ok(accepts(ownership, 'DBSIZE'));
  assert.equal(accepts(ownership, 'MGET', 'a', 'b'), false);
  const commandsOn = (key: Buffer): readonly InternalCommand[] => [
    { kind: 'lock', txnId: 'u', exclusive: [key], shared: [], waits: true },
    { kind: 'lock', txnId: 'u', exclusive: [], shared: [key], waits: true },
    { kind: 'readKeys', keys: [key] },
    { kind: 'readRows', txnId: undefined, rows: [rowName(key, false)] },
    { kind: 'compareKeys', readSets: [{ readVersion: '', keys: [key] }], rows: [] },
    { kind: 'copyPages', keys: [key] },
  ];
  for (const key of [mine, foreign])
    for (const command of commandsOn(key))
      assert.equal(
        ownsRequest(ownership, machine, { body: internalBatch(command) }),
        key === mine,
        command.kind,
      );
});
