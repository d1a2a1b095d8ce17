/** Tests the CLAIM option of XREADGROUP. test/conformance/newer-writes.long.ts compares it with Redis 8. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupReadBlockingSpec } from '../../src/commands/streams/blocking-reads.js';
import { FakeSlot } from './fake-slot.js';
import { run, scenario, splitArgs } from './harness.js';

const SETUP = `xgroup create x g 0 mkstream => +OK
  xadd x 1 f v => "1-0"
  xadd x 2 f v => "2-0"
  xadd x 3 f v => "3-0"
  xreadgroup group g c count 2 claim 0 streams x > => [("x", [["1-0", ["f", "v"], :0, :0], ["2-0", ["f", "v"], :0, :0]])]`;

test('CLAIM delivers the longest idle entries first, and fills COUNT with new entries', () => {
  scenario(`${SETUP}
    +10
    xclaim x g c 0 1 justid => ["1-0"]
    +20
    xreadgroup group g d count 1 claim 20 streams x > => [("x", [["2-0", ["f", "v"], :30, :1]])]
    xreadgroup group g d count 5 claim 20 streams x > => [("x", [["1-0", ["f", "v"], :20, :1], ["3-0", ["f", "v"], :0, :0]])]
    +19
    xreadgroup group g e claim 20 streams x > => nil
    xpending x g - + 9 => [["1-0", "d", :19, :2], ["2-0", "d", :19, :2], ["3-0", "d", :19, :1]]`);
});

test('CLAIM skips deleted entries, and keeps claimed entries pending despite NOACK', () => {
  scenario(`${SETUP}
    xdel x 1 => :1
    xreadgroup group g d count 2 noack claim 0 streams x > => [("x", [["2-0", ["f", "v"], :0, :1], ["3-0", ["f", "v"], :0, :0]])]
    xpending x g - + 9 => [["1-0", "c", :0, :1], ["2-0", "d", :0, :2]]`);
});

test('CLAIM takes released entries immediately, and has no effect when reading the history', () => {
  scenario(`${SETUP}
    xnack x g fail ids 1 2 => :1
    xreadgroup group g c claim 0 streams x 0 => [("x", [["1-0", ["f", "v"]]])]
    xreadgroup group g d count 1 claim 60000 streams x > => [("x", [["2-0", ["f", "v"], :1700000000000, :1]])]`);
});

test('CLAIM does not shorten a wait', () => {
  const timeouts = [
    'block 0',
    'block 0 claim 5000',
    'block 200 claim 5000',
    'block 0 claim 0',
    'claim 5000',
  ].map((options) =>
    groupReadBlockingSpec.timeoutMs(splitArgs(`xreadgroup group g c ${options} streams x >`)),
  );
  assert.deepEqual(timeouts, [
    Number.POSITIVE_INFINITY,
    Number.POSITIVE_INFINITY,
    200,
    Number.POSITIVE_INFINITY,
    undefined,
  ]);
});

test('below feature level 7, a script gets a syntax error for any use of CLAIM', () => {
  const slot = new FakeSlot(1000);
  const call = (line: string): string => run(slot, `eval return(redis.pcall(unpack(ARGV)).err) 1 x ${line}`);
  const invalid = 'xreadgroup group g c claim -1 streams x >';
  assert.equal(call(invalid), '"ERR min-idle-time must be a positive integer"');
  slot.featureLevel = 6;
  for (const line of [invalid, 'xreadgroup group g c claim 1 streams x >', 'xread claim 1 streams x 0'])
    assert.equal(call(line), '"ERR syntax error"', line);
});
