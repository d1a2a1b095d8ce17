/**
 * Tests commands that span slots: where they are routed, how the replies to those without keys are merged, and when
 * such a command may be reported as not executed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lookupCommand, type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { firstCursorIn, toTableScanReply } from '../../src/node/routing/scan-routing.js';
import { mergeOutcomes, type Plan, planRequest } from '../../src/node/routing/scatter-gather.js';
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { hash14, hashRangeOfSlot, slotOfHash } from '../../src/slot/model/hash-slot.js';
import type { TableSlots } from '../../src/slot/model/table-layout.js';

const SLOTS = 16;
const RNG = seededRandom(1);

type Parts = Plan & { kind: 'parts' };

/** Returns a table with its initial slot layout. */
const tableOf = (slots: number) => ({ slots, groups: [] });

const toArgs = (line: string) => line.split(' ').map((arg) => Buffer.from(arg));

function plan(line: string, slots = SLOTS): Plan {
  return planRequest(resolveCommand(toArgs(line)) as Request, tableOf(slots));
}

function parts(line: string): Parts {
  const planned = plan(line);
  assert.equal(planned.kind, 'parts');
  return planned as Parts;
}

function slotOf(key: string): number {
  return slotOfHash(hash14(Buffer.from(key)), SLOTS);
}

function mergeParts(line: string, outcomes: readonly RouteOutcome[]): RouteOutcome {
  return mergeOutcomes(lookupCommand([Buffer.from(line.split(' ')[0]!)])!, parts(line), outcomes, RNG);
}

const done = (reply: Reply): RouteOutcome => ({ kind: 'done', replies: [reply] });
const rejected: RouteOutcome = { kind: 'rejected', reason: 'noLeader' };
const unknown: RouteOutcome = { kind: 'unknown' };
const partial: RouteOutcome = { kind: 'unknown', reason: 'partial' };

test('keys of one slot are routed unchanged, and keys of several slots need a transaction', () => {
  assert.deepEqual(plan('get a'), { kind: 'one', slot: slotOf('a') });
  assert.deepEqual(plan('mset {t}a 1 {t}b 2'), { kind: 'one', slot: slotOf('{t}a') });
  for (const line of ['mget a b c d', 'mset a 1 b 2', 'del a b c'])
    assert.equal(plan(line).kind, 'crossSlot');
  assert.equal(plan('msetnx a 1 b 2 c 3').kind, 'crossSlot');
  assert.equal(plan('rename a b').kind, 'crossSlot');
});

test('SORT stays in one slot only if its patterns resolve to the slot of its key', () => {
  const sorted = { kind: 'one', slot: slotOf('{t}l') };
  for (const options of ['', ' by {t}w_* get # get {t}h_*->f', ' by nosort get #', ' by {t}w_* store {t}d']) {
    assert.deepEqual(plan(`sort {t}l${options}`), sorted, options);
  }
  for (const options of [' by w_*', ' get *{t}', ' get {t*}', ' by {u}w_*', ' store {u}d']) {
    assert.equal(plan(`sort {t}l${options}`).kind, 'crossSlot', options);
  }
  assert.deepEqual(plan('sort l by w_* get h_*->f', 1), { kind: 'one', slot: 0 });
});

test('a command needs no transaction in a table with one slot', () => {
  for (const line of ['mget a b c', 'msetnx a 1 b 2', 'rename a b']) {
    assert.deepEqual(plan(line, 1), { kind: 'one', slot: 0 });
  }
});

test('integer replies are summed', () => {
  const allSlots = parts('dbsize');
  assert.equal(allSlots.parts.length, SLOTS);
  const counted = mergeOutcomes(
    lookupCommand([Buffer.from('dbsize')])!,
    allSlots,
    allSlots.parts.map(() => done(integer(3))),
    RNG,
  );
  assert.deepEqual(counted, done(integer(3 * SLOTS)));
});

test('KEYS queries every slot and concatenates the replies', () => {
  const allSlots = parts('keys *');
  assert.deepEqual(
    allSlots.parts.map(({ slot }) => slot),
    Array.from({ length: SLOTS }, (_, slot) => slot),
  );
  const found = allSlots.parts.map(({ slot }) => done(array(slot % 2 === 0 ? [bulk(`${slot}`)] : [])));
  const merged = mergeOutcomes(lookupCommand([Buffer.from('keys')])!, allSlots, found, RNG);
  assert.deepEqual(merged, done(array([0, 2, 4, 6, 8, 10, 12, 14].map((slot) => bulk(`${slot}`)))));
});

test('RANDOMKEY may return the key of any non-empty slot', () => {
  const allSlots = parts('randomkey');
  const spec = lookupCommand([Buffer.from('randomkey')])!;
  const merge = (found: readonly Reply[]): RouteOutcome =>
    mergeOutcomes(spec, allSlots, found.map(done), RNG);
  assert.deepEqual(merge(allSlots.parts.map(() => NULL)), done(NULL));
  const some = allSlots.parts.map(({ slot }) => (slot % 4 === 3 ? bulk(`${slot}`) : NULL));
  const results = new Set(Array.from({ length: 100 }, () => JSON.stringify(merge(some))));
  assert.deepEqual(results, new Set([3, 7, 11, 15].map((slot) => JSON.stringify(done(bulk(`${slot}`))))));
});

test('a write is reported as rejected only if no part can have been applied', () => {
  const line = 'flushdb';
  assert.deepEqual(mergeParts(line, [rejected, rejected, rejected]), rejected);
  assert.deepEqual(mergeParts(line, [rejected, done(OK), rejected]), partial);
  assert.deepEqual(mergeParts(line, [rejected, unknown, rejected]), unknown);
  const errorReply = done(error('ERR no'));
  assert.deepEqual(mergeParts(line, [errorReply, errorReply, errorReply]), errorReply);
  assert.deepEqual(mergeParts(line, [errorReply, done(OK), done(OK)]), partial);
});

test('a read is rejected if any part is rejected', () => {
  assert.deepEqual(mergeParts('dbsize', [done(integer(1)), rejected, done(integer(1))]), rejected);
});

test("SCAN is routed to its cursor's slot, and continues with the next slot at the end", () => {
  assert.deepEqual(plan('scan 0'), { kind: 'scan', slot: 0 });
  const table = tableOf(SLOTS);
  const keys = array([bulk('k')]);
  for (let slot = 0; slot + 1 < SLOTS; slot++) {
    const next = firstCursorIn(table, slot + 1);
    assert.deepEqual(plan(`scan ${next}`), { kind: 'scan', slot: slot + 1 });
    assert.deepEqual(plan(`scan ${next - 1}`), { kind: 'scan', slot });
    assert.equal(next - 1, hashRangeOfSlot(slot + 1, SLOTS).first * 4294967296);
    const ended = toTableScanReply(array([bulk('0'), keys]), slot, table, toArgs('scan 0'));
    assert.deepEqual(ended, array([bulk(String(next)), keys]));
  }
  assert.equal(plan('scan 18446744073709551615').kind, 'scan');
  const last = array([bulk('0'), keys]);
  assert.deepEqual(toTableScanReply(last, SLOTS - 1, table, toArgs('scan 0')), last);
  const unfinished = array([bulk('77'), keys]);
  assert.deepEqual(toTableScanReply(unfinished, 3, table, toArgs('scan 0')), unfinished);
});

/** Slots 0, 1 and 2 start at "m", "" and "f". */
const BY_RANGE: TableSlots = {
  ...{ by: 'range', slots: 3, starts: ['m', '', 'f'] },
  groups: [7, 8, 9].map((groupId) => ({ groupId, birthNodeIds: [1] })),
};

test('in a range-partitioned table, keys are routed by name and patterns by prefix', () => {
  const planned = (line: string): Plan => planRequest(resolveCommand(toArgs(line)) as Request, BY_RANGE);
  const slotOf = (line: string): unknown => (planned(line) as { slot: number }).slot;
  assert.deepEqual(
    ['a', 'ezzz', 'f', 'lzz', 'm', '~'].map((key) => slotOf(`get ${key}`)),
    [1, 1, 2, 2, 0, 0],
  );
  const slotsOf = (line: string): readonly number[] =>
    (planned(line) as Plan & { kind: 'parts' }).parts.map(({ slot }) => slot);
  assert.deepEqual(slotsOf('keys *'), [1, 2, 0], 'slots are in key order');
  assert.deepEqual(slotsOf('keys go*'), [2]);
  assert.deepEqual(slotsOf('keys [a-z]*'), [1, 2, 0]);
  assert.deepEqual(slotsOf('dbsize'), [1, 2, 0]);
  assert.deepEqual(
    ['sort g', 'sort g by nosort get #', 'sort g by g{g}*'].map((line) => planned(line).kind),
    ['one', 'one', 'crossSlot'],
  );
  assert.equal(slotOf('scan 0'), 1);
  assert.equal(slotOf('scan 0 match go*'), 2);
  const next = firstCursorIn(BY_RANGE, 2);
  assert.equal(slotOf(`scan ${next}`), 2);
  const ended = (slot: number, line: string): unknown => {
    const reply = toTableScanReply(array([bulk('0'), array([])]), slot, BY_RANGE, toArgs(line));
    return reply.kind === 'array' && reply.items[0];
  };
  assert.deepEqual(ended(1, 'scan 0'), bulk(String(next)));
  assert.deepEqual(ended(1, 'scan 0 match e*'), bulk('0'), 'no other slot can have matching keys');
  assert.deepEqual(ended(0, 'scan 0'), bulk('0'));
  assert.equal(
    planned('sort list by weight_*').kind,
    'crossSlot',
    'keys with a common prefix may be in different slots',
  );
});
