/**
 * Tests the options that Redis 8 and Valkey 9 added to older commands. test/conformance/newer-writes.long.ts
 * compares them with the real servers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SlotCommand } from '../../src/commands/core/command-spec.js';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { requiredLevel } from '../../src/commands/core/feature-levels.js';
import { scenario, splitArgs } from './harness.js';

test('BITOP supports DIFF, DIFF1, ANDOR and ONE', () => {
  scenario(`mset a \x0f b \x33 c \x55\x41 => +OK
    bitop diff r a b c => :2
    bitfield r get u16 0 => [:${0x0800}]
    bitop diff1 r a b c => :2
    bitfield r get u16 0 => [:${0x7041}]
    bitop andor r a b c => :2
    bitfield r get u16 0 => [:${0x0700}]
    bitop one r a b c => :2
    bitfield r get u16 0 => [:${0x6841}]
    bitop diff r a => -ERR BITOP DIFF must be called with at least two source keys.`);
});

test('AGGREGATE COUNT adds the weights of the sets that hold a member', () => {
  scenario(`zadd z 5 a 6 b => :2
    zadd y 7 a => :1
    zunionstore r 2 z y weights 2 3 aggregate count => :2
    zmscore r a b => [5, 2]
    zinter 2 z y aggregate count withscores => [("a", 2)]`);
});

test('BYPOLYGON finds the members inside a convex or concave polygon', () => {
  scenario(`geoadd g 1 1 a 5 5 b 9 1 c 5 1.5 d => :4
    geosearch g bypolygon 3 0 0 3 0 0 3 withdist => [["a", "45.5731"]]
    geosearchstore r g bypolygon 5 0 0 10 0 10 9 5 1 0 9 => :2
    zrange r 0 -1 => ["a", "c"]`);
});

test('a newer option needs feature level 7, but a key or value with the same name does not', () => {
  const levelOf = (line: string): number =>
    requiredLevel(lookupCommand(splitArgs(line)) as SlotCommand, splitArgs(line));
  for (const [older, newer] of [
    ['bitop or diff a b', 'bitop diff r a b'],
    ['bitop not one a', 'bitop one r a'],
    ['zunion 2 aggregate count', 'zunion 1 z aggregate count'],
    ['zinterstore r 2 aggregate count', 'zinterstore r 1 z aggregate count'],
    ['geosearch g frommember bypolygon byradius 1 m', 'geosearch g bypolygon 3 0 0 3 0 0 3'],
    ['geosearchstore r bypolygon frommember a byradius 1 m', 'geosearchstore r g bypolygon 3 0 0 3 0 0 3'],
    ['xadd x * idmp acked', 'xadd x idmp p a * f v'],
    ['xadd keepref * f v', 'xadd x keepref * f v'],
    ['xtrim acked maxlen 1', 'xtrim x maxlen 1 acked'],
    ['xreadgroup group claim 1 streams x >', 'xreadgroup group g c claim 1 streams x >'],
    ['xread streams + 0', 'xread streams x +'],
  ] as const)
    assert.deepEqual([levelOf(older), levelOf(newer)], [2, 7], newer);
});
