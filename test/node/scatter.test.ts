/** Commands over several slots: how they are cut, how the answers are joined, and when the whole may be called undone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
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

/** Of a table as it is made. */
const tableOf = (slots: number) => ({ slots, groups: [] });

const words = (line: string) => line.split(' ').map((word) => Buffer.from(word));

function plan(line: string, slots = SLOTS): Plan {
  return planRequest(resolveCommand(words(line)) as Request, tableOf(slots));
}

function parts(line: string): Parts {
  const made = plan(line);
  assert.equal(made.kind, 'parts');
  return made as Parts;
}

function slotOf(key: string): number {
  return slotOfHash(hash14(Buffer.from(key)), SLOTS);
}

function joined(line: string, outcomes: readonly RouteOutcome[]): RouteOutcome {
  return mergeOutcomes(lookupCommand([Buffer.from(line.split(' ')[0]!)])!, parts(line), outcomes, RNG);
}

const done = (reply: Reply): RouteOutcome => ({ kind: 'done', replies: [reply] });
const rejected: RouteOutcome = { kind: 'rejected', reason: 'noLeader' };
const unknown: RouteOutcome = { kind: 'unknown' };

test('keys of one slot go as they are; others only where the policy cuts', () => {
  assert.deepEqual(plan('get a'), { kind: 'one', slot: slotOf('a') });
  assert.deepEqual(plan('mset {t}a 1 {t}b 2'), { kind: 'one', slot: slotOf('{t}a') });
  assert.equal(plan('mget a b c d').kind, 'parts');
  assert.equal(plan('msetnx a 1 b 2 c 3').kind, 'crossSlot');
  assert.equal(plan('rename a b').kind, 'crossSlot');
});

test('keys that a command names while it runs must lie in the slot of those that it is given', () => {
  const sorted = { kind: 'one', slot: slotOf('{t}l') };
  for (const options of ['', ' by {t}w_* get # get {t}h_*->f', ' by nosort get #', ' by {t}w_* store {t}d']) {
    assert.deepEqual(plan(`sort {t}l${options}`), sorted, options);
  }
  for (const options of [' by w_*', ' get *{t}', ' get {t*}', ' by {u}w_*', ' store {u}d']) {
    assert.equal(plan(`sort {t}l${options}`).kind, 'crossSlot', options);
  }
  assert.deepEqual(plan('sort l by w_* get h_*->f', 1), { kind: 'one', slot: 0 });
});

test('a table of one slot never cuts', () => {
  for (const line of ['mget a b c', 'msetnx a 1 b 2', 'rename a b']) {
    assert.deepEqual(plan(line, 1), { kind: 'one', slot: 0 });
  }
});

test('MGET comes back in the order asked, keys repeated or not', () => {
  const word = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', '{a}1');
  fc.assert(
    fc.property(fc.array(word, { minLength: 1, maxLength: 12 }), (keys) => {
      const line = `mget ${keys.join(' ')}`;
      if (plan(line).kind === 'one') return;
      const replies = parts(line).parts.map(({ argv }) =>
        done(array(argv.slice(1).map((key) => bulk(`v-${key}`)))),
      );
      const whole = joined(line, replies);
      assert.deepEqual(whole, done(array(keys.map((key) => bulk(`v-${key}`)))));
    }),
  );
});

test('MSET keeps pairs together, in order, so that of a key named twice the last value stands', () => {
  const { parts: made } = parts('mset a 1 b 2 {a}x 3 a 4');
  const bySlot = made.map(({ slot, argv }) => [slot, argv.map(String).join(' ')]);
  assert.deepEqual(bySlot, [
    [slotOf('a'), 'mset a 1 {a}x 3 a 4'],
    [slotOf('b'), 'mset b 2'],
  ]);
  assert.deepEqual(joined('mset a 1 b 2', [done(OK), done(OK)]), done(OK));
});

test('counts add up', () => {
  assert.deepEqual(
    joined(
      'del a b c',
      [1, 0, 1].map((count) => done(integer(count))),
    ),
    done(integer(2)),
  );
  const everywhere = parts('dbsize');
  assert.equal(everywhere.parts.length, SLOTS);
  const counted = mergeOutcomes(
    lookupCommand([Buffer.from('dbsize')])!,
    everywhere,
    everywhere.parts.map(() => done(integer(3))),
    RNG,
  );
  assert.deepEqual(counted, done(integer(3 * SLOTS)));
});

test('KEYS asks every slot and puts all together', () => {
  const everywhere = parts('keys *');
  assert.deepEqual(
    everywhere.parts.map(({ slot }) => slot),
    Array.from({ length: SLOTS }, (_, slot) => slot),
  );
  const found = everywhere.parts.map(({ slot }) => done(array(slot % 2 === 0 ? [bulk(`${slot}`)] : [])));
  const whole = mergeOutcomes(lookupCommand([Buffer.from('keys')])!, everywhere, found, RNG);
  assert.deepEqual(whole, done(array([0, 2, 4, 6, 8, 10, 12, 14].map((slot) => bulk(`${slot}`)))));
});

test('RANDOMKEY tells the key of any slot that has one', () => {
  const everywhere = parts('randomkey');
  const row = lookupCommand([Buffer.from('randomkey')])!;
  const tell = (found: readonly Reply[]): RouteOutcome =>
    mergeOutcomes(row, everywhere, found.map(done), RNG);
  assert.deepEqual(tell(everywhere.parts.map(() => NULL)), done(NULL));
  const some = everywhere.parts.map(({ slot }) => (slot % 4 === 3 ? bulk(`${slot}`) : NULL));
  const told = new Set(Array.from({ length: 100 }, () => JSON.stringify(tell(some))));
  assert.deepEqual(told, new Set([3, 7, 11, 15].map((slot) => JSON.stringify(done(bulk(`${slot}`))))));
});

test('a write is called undone only if no part can have happened', () => {
  const line = 'del a b c';
  assert.deepEqual(joined(line, [rejected, rejected, rejected]), rejected);
  assert.deepEqual(joined(line, [rejected, done(integer(1)), rejected]), unknown);
  assert.deepEqual(joined(line, [rejected, unknown, rejected]), unknown);
  const mistake = done(error('ERR no'));
  assert.deepEqual(joined(line, [mistake, mistake, mistake]), mistake);
  assert.deepEqual(joined(line, [mistake, done(integer(1)), done(integer(0))]), unknown);
});

test('a read that cannot be had in one part is refused whole', () => {
  assert.deepEqual(joined('mget a b c', [done(array([OK])), rejected, done(array([OK]))]), rejected);
});

test('SCAN goes to the slot that its cursor is in, and from the end of one slot to the next', () => {
  assert.deepEqual(plan('scan 0'), { kind: 'scan', slot: 0 });
  const table = tableOf(SLOTS);
  const keys = array([bulk('k')]);
  for (let slot = 0; slot + 1 < SLOTS; slot++) {
    const next = firstCursorIn(table, slot + 1);
    assert.deepEqual(plan(`scan ${next}`), { kind: 'scan', slot: slot + 1 });
    assert.deepEqual(plan(`scan ${next - 1}`), { kind: 'scan', slot });
    assert.equal(next - 1, hashRangeOfSlot(slot + 1, SLOTS).first * 4294967296);
    const ended = toTableScanReply(array([bulk('0'), keys]), slot, table, words('scan 0'));
    assert.deepEqual(ended, array([bulk(String(next)), keys]));
  }
  assert.equal(plan('scan 18446744073709551615').kind, 'scan');
  const last = array([bulk('0'), keys]);
  assert.deepEqual(toTableScanReply(last, SLOTS - 1, table, words('scan 0')), last);
  const going = array([bulk('77'), keys]);
  assert.deepEqual(toTableScanReply(going, 3, table, words('scan 0')), going);
});

/** Slots by their number: from "m", from the beginning, from "f". */
const BY_RANGE: TableSlots = {
  ...{ by: 'range', slots: 3, starts: ['m', '', 'f'] },
  groups: [7, 8, 9].map((groupId) => ({ groupId, birthNodeIds: [1] })),
};

test('in a table by range a key goes to the slot that has its name, and a pattern to slots that may have such names', () => {
  const planned = (line: string): Plan => planRequest(resolveCommand(words(line)) as Request, BY_RANGE);
  const slotOf = (line: string): unknown => (planned(line) as { slot: number }).slot;
  assert.deepEqual(
    ['a', 'ezzz', 'f', 'lzz', 'm', '~'].map((key) => slotOf(`get ${key}`)),
    [1, 1, 2, 2, 0, 0],
  );
  const slotsOf = (line: string): readonly number[] =>
    (planned(line) as Plan & { kind: 'parts' }).parts.map(({ slot }) => slot);
  assert.deepEqual(slotsOf('keys *'), [1, 2, 0], 'in the order of their names');
  assert.deepEqual(slotsOf('keys go*'), [2]);
  assert.deepEqual(slotsOf('keys [a-z]*'), [1, 2, 0]);
  assert.deepEqual(slotsOf('dbsize'), [1, 2, 0]);
  assert.equal(slotOf('scan 0'), 1);
  assert.equal(slotOf('scan 0 match go*'), 2);
  const next = firstCursorIn(BY_RANGE, 2);
  assert.equal(slotOf(`scan ${next}`), 2);
  const ended = (slot: number, line: string): unknown => {
    const reply = toTableScanReply(array([bulk('0'), array([])]), slot, BY_RANGE, words(line));
    return reply.kind === 'array' && reply.items[0];
  };
  assert.deepEqual(ended(1, 'scan 0'), bulk(String(next)));
  assert.deepEqual(ended(1, 'scan 0 match e*'), bulk('0'), 'no other slot has such names');
  assert.deepEqual(ended(0, 'scan 0'), bulk('0'));
  assert.equal(planned('sort list by weight_*').kind, 'crossSlot', 'names that begin alike may be cut apart');
});
