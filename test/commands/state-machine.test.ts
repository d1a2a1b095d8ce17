/**
 * Tests how the state machine handles replies, user errors and internal errors, and when it tells the slot to
 * discard a command's writes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { PageFault, type Txn } from '../../src/slot/model/txn.js';
import { InvariantError } from '../../src/util/assert.js';
import { FakeSlot } from './fake-slot.js';
import { run, show, splitArgs } from './harness.js';

const NOW_MS = 1_700_000_000_000;

function throwing(thrown: unknown): Txn {
  const fail = (): never => {
    throw thrown;
  };
  const handles = {
    text: fail,
    prefetchTexts: fail,
    head: fail,
    prefetchMembers: fail,
    editText: fail,
    fields: fail,
    sorted: fail,
    items: fail,
    editFields: fail,
    editSorted: fail,
    editItems: fail,
    stream: fail,
    editStream: fail,
    copy: fail,
    sparseBytes: fail,
    editSparseBytes: fail,
    // The restore fence is looked up before the handler runs.
    internal: () => undefined,
    rows: fail,
    claimKeys: fail,
    claimPattern: fail,
    applyWriteSet: fail,
    internalNames: fail,
    internalBytes: fail,
    putInternal: fail,
    savepoint: fail,
  };
  return {
    featureLevel: FEATURE_LEVEL,
    get: fail,
    shortText: fail,
    put: fail,
    delete: fail,
    clear: fail,
    publish: fail,
    trackChanges: fail,
    prefetch: fail,
    isByRange: false,
    scan: fail,
    cursorForName: fail,
    nameForCursor: fail,
    size: fail,
    watch: fail,
    takeReadVersion: fail,
    isUnchanged: fail,
    isSlotUnchanged: fail,
    dryRun: fail,
    ...handles,
  };
}

function applied(txn: Txn, line: string): string {
  const { reply, failed } = stateMachine.apply(txn, splitArgs(line), new FakeSlot(NOW_MS).context());
  return `${show(reply)}${failed ? ' failed' : ''}`;
}

test('a bug in a handler returns an internal error and discards its writes', () => {
  assert.equal(applied(throwing(new TypeError('oops')), 'incr k'), '-ERR internal error failed');
  const reply = stateMachine.read(
    throwing(new TypeError('oops')),
    splitArgs('get k'),
    new FakeSlot(NOW_MS).context(),
  );
  assert.equal(show(reply), '-ERR internal error');
});

test('page faults and invariant violations propagate to the caller', () => {
  assert.throws(() => applied(throwing(new PageFault([])), 'get k'), PageFault);
  assert.throws(() => applied(throwing(new InvariantError('x')), 'get k'), InvariantError);
});

test('a user error is returned as a reply and changes nothing', () => {
  const slot = new FakeSlot(NOW_MS);
  run(slot, 'set k abc');
  const before = slot.contents();
  assert.equal(applied(slot.begin(), 'incr k'), '-ERR value is not an integer or out of range failed');
  assert.deepEqual(slot.contents(), before);
});

test('an unknown command in the log stops the replica, because another replica may apply it', () => {
  const txn = new FakeSlot(NOW_MS).begin();
  for (const line of ['future k', 'xgroup future k'])
    assert.throws(() => applied(txn, line), { name: 'InvariantError', message: /unknown command/ });
});

test('a malformed or local command in the log fails without an effect', () => {
  const txn = new FakeSlot(NOW_MS).begin();
  assert.equal(applied(txn, 'set k'), "-ERR wrong number of arguments for 'set' command failed");
  assert.equal(applied(txn, 'set k v ex'), '-ERR syntax error failed');
  assert.equal(applied(txn, 'ping'), '-ERR internal error failed');
});

test('a read within a write batch sees the earlier writes', () => {
  const txn = new FakeSlot(NOW_MS).begin();
  assert.equal(applied(txn, 'set k v'), '+OK');
  assert.equal(applied(txn, 'get k'), '"v"');
});

test('a write command fails if it is run as a read', () => {
  const reply = stateMachine.read(
    new FakeSlot(NOW_MS).begin(),
    splitArgs('set k v'),
    new FakeSlot(NOW_MS).context(),
  );
  assert.equal(show(reply), '-ERR internal error');
});

test('keys returns the keys of valid commands, and none for others', () => {
  assert.deepEqual(stateMachine.keys(splitArgs('mset a 1 b 2')).map(String), ['a', 'b']);
  assert.deepEqual(stateMachine.keys(splitArgs('future k')), []);
  assert.deepEqual(stateMachine.keys(splitArgs('get')), []);
});

test('writes do not mutate the previous value in place', () => {
  const slot = new FakeSlot(NOW_MS);
  run(slot, 'set k abc');
  const record = slot.begin().get(Buffer.from('k'))!;
  run(slot, 'append k d');
  run(slot, 'setrange k 0 X');
  assert.equal(record.kind === 'string' && String(record.value), 'abc');
  assert.equal(run(slot, 'get k'), '"Xbcd"');
});
