/**
 * Tests the stream features that Redis 7.4 to 8.8 added. test/conformance/newer-writes.long.ts compares the
 * same behavior with a real server.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STREAMS_8_LEVEL } from '../../src/cluster/features.js';
import { replyItems } from '../../src/import-export/client/reply-accessors.js';
import { seededRandom } from '../../src/runtime/random.js';
import { FakeSlot } from './fake-slot.js';
import { execute, run, scenario, splitArgs } from './harness.js';

const NOW_MS = 1_700_000_000_000;

/** Four entries; the group has read three and acknowledged the second. */
const READ = `xadd x 1 f v => "1-0"
  xadd x 2 f v => "2-0"
  xadd x 3 f v => "3-0"
  xadd x 4 f v => "4-0"
  xgroup create x g 3 entriesread 3 => +OK
  xclaim x g c 0 1 3 force justid => ["1-0", "3-0"]`;

function slotAfter(lines: string, featureLevel = STREAMS_8_LEVEL): FakeSlot {
  const slot = new FakeSlot(NOW_MS);
  slot.featureLevel = featureLevel;
  for (const line of lines.split(/\s*[;\n]\s*/))
    assert.doesNotMatch(run(slot, line.split(' => ')[0]!), /^-/, line);
  return slot;
}

function progressOf(slot: FakeSlot): string {
  return /"entries-read": (.*), "lag": (.*)}/.exec(run(slot, 'xinfo groups x'))!.slice(1).join(' ');
}

test('the lag is never negative, and never larger than the stream', () => {
  const start = 'xadd x 1 f v; xadd x 2 f v; xadd x 3 f v; xadd x 4 f v';
  const trimmed = `${start}; xgroup create x g 0; xreadgroup group g c count 1 streams x >; xtrim x maxlen 2`;
  assert.equal(progressOf(slotAfter(trimmed)), ':1 :2');
  assert.equal(progressOf(slotAfter(`${trimmed}; xreadgroup group g c count 1 streams x >`)), ':3 :1');
  assert.equal(progressOf(slotAfter(`${trimmed}; xtrim x maxlen 0`)), ':1 :0');
  const ahead = `${start}; xgroup create x g $ entriesread 100`;
  assert.equal(progressOf(slotAfter(ahead)), ':4 :0');
  // Log entries of the earlier feature level still store the old counters.
  assert.equal(progressOf(slotAfter(ahead, STREAMS_8_LEVEL - 1)), ':100 :0');
  const old = slotAfter(`${trimmed}; xreadgroup group g c count 1 streams x >`, STREAMS_8_LEVEL - 1);
  assert.equal(progressOf(old), ':2 :2');
});

test('a lag that is known is the number of entries that the group has not read', () => {
  const random = seededRandom(31);
  let known = 0;
  for (let round = 0; round < 8; round++) {
    const slot = slotAfter('xgroup create x g 0 mkstream');
    for (let id = 1; id <= 40; id++) {
      const recent = Math.max(1, id - random.below(8));
      const read = `xreadgroup group g c count ${1 + random.below(3)} streams x >`;
      const changes = [read, read, `xtrim x minid ${recent}`, `xdel x ${recent}`, 'xlen x', 'xlen x'];
      run(slot, `xadd x ${id} f v`);
      run(slot, changes[random.below(changes.length)]!);
      const [, lastId, lag] = /"last-delivered-id": "(.*?)".*"lag": (.*)}/.exec(run(slot, 'xinfo groups x'))!;
      if (lag === 'nil') continue;
      known++;
      assert.equal(
        lag,
        `:${replyItems(execute(slot, splitArgs(`xrange x (${lastId} +`))).length}`,
        `round ${round}, id ${id}`,
      );
    }
  }
  assert.ok(known > 100, `${known} lags were known`);
});

test('XREAD + returns the last entry', () => {
  scenario(`${READ}
    xread count 9 streams x none + + => [("x", [["4-0", ["f", "v"]]])]
    xdel x 4 => :1
    xread streams x + => [("x", [["3-0", ["f", "v"]]])]
    xtrim x maxlen 0 => :3
    xread streams x + => nil`);
});

test('XNACK leaves entries pending without an owner, for anyone to claim', () => {
  scenario(`${READ}
    xnack x g silent ids 2 1 2 => :1
    xnack x g fatal ids 1 3 => :1
    xnack x g fail ids 2 4 9 force retrycount 7 => :1
    xpending x g => [:3, "1-0", "4-0", []]
    xpending x g idle 5000 - + 9 => [["1-0", "", :-1, :0], ["3-0", "", :-1, :9223372036854775807], ["4-0", "", :-1, :7]]
    xgroup delconsumer x g c => :0
    xclaim x g "" 5000 3 => [["3-0", ["f", "v"]]]
    xpending x g - + 9 "" => [["3-0", "", :0, :9223372036854775807]]
    xautoclaim x g d 5000 0 justid => ["0-0", ["1-0", "4-0"], []]
    xpending x g => [:3, "1-0", "4-0", [["", "1"], ["d", "2"]]]`);
});

test('released entries survive DUMP and RESTORE', () => {
  const slot = slotAfter(`${READ}; xnack x g fail ids 1 1`);
  const payload = execute(slot, splitArgs('dump x'));
  assert.ok(payload.kind === 'bulk');
  const restoredAt = (featureLevel: number): string => {
    slot.featureLevel = featureLevel;
    execute(slot, [...splitArgs('restore y 0'), payload.bytes, ...splitArgs('replace')]);
    return run(slot, 'xpending y g');
  };
  assert.equal(restoredAt(STREAMS_8_LEVEL), '[:2, "1-0", "3-0", [["c", "1"]]]');
  assert.equal(restoredAt(STREAMS_8_LEVEL - 1), '[:2, "1-0", "3-0", [["", "1"], ["c", "1"]]]');
});

test('trimming with ACKED keeps entries that a group needs, and DELREF removes them from the group', () => {
  scenario(`${READ}
    xtrim x maxlen 0 acked => :1
    xtrim x minid 3 delref => :1
    xpending x g => [:1, "3-0", "3-0", [["c", "1"]]]
    xadd x keepref maxlen 1 5 f v => "5-0"
    xpending x g => [:1, "3-0", "3-0", [["c", "1"]]]
    xlen x => :1`);
});

test('idempotent XADD deduplicates messages per producer, limited by age and count', () => {
  scenario(`xadd x idmp p a * f v => "${NOW_MS}-0"
    xadd x idmp p a * f other => "${NOW_MS}-0"
    xadd x idmp q a * f v => "${NOW_MS}-1"
    xadd x idmpauto p * f v g w => "${NOW_MS}-2"
    xadd x idmpauto p * g w f v => "${NOW_MS}-2"
    +99999
    xadd x idmp p a * f v => "${NOW_MS}-0"
    +1
    xadd x idmp p a * f v => "${NOW_MS + 100_000}-0"
    xcfgset x idmp-maxsize 1 => +OK
    xadd x idmp p a * f v => "${NOW_MS + 100_000}-1"
    xadd x idmp p b * f v => "${NOW_MS + 100_000}-2"
    xadd x idmp p a * f v => "${NOW_MS + 100_000}-3"
    xidmprecord x r c ${NOW_MS + 100_000}-2 => +OK
    xadd x idmp r c * f v => "${NOW_MS + 100_000}-2"
    xlen x => :7`);
});

test('expired messages do not accumulate, however many producers come and go', () => {
  const slot = slotAfter('xadd x 1 f v');
  const rowsAfter = (producers: string): number => {
    for (let at = 0; at < 50; at++, slot.nowMs += 10_000)
      run(slot, `xadd x idmp ${producers}${at} m maxlen 1 * f v`);
    return slot.begin().stream(Buffer.from('x')).rows.count;
  };
  assert.equal(rowsAfter('early'), rowsAfter('late'));
  assert.match(run(slot, 'xinfo stream x'), /"pids-tracked": :9, "iids-tracked": :9/);
});
