/**
 * Tests the commands from Kvrocks and Pika on one slot of a hash-partitioned table. The key scans of
 * range-partitioned tables are tested in `test/cluster/range-table.long.ts`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replyItems, replyText } from '../../src/import-export/client/reply-accessors.js';
import { toArgs } from '../../src/util/bytes.js';
import { FakeSlot } from './fake-slot.js';
import { execute, run, scenario } from './harness.js';

const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value';

/** Calls a scan command until its reply has no next start. Returns the items of all pages. */
function readAllPages(slot: FakeSlot, command: (start: string) => readonly string[]): readonly string[] {
  const items: string[] = [];
  let start = '';
  do {
    const [next, page] = replyItems(execute(slot, toArgs(...command(start))));
    for (const item of replyItems(page)) items.push(replyText(item)!);
    start = replyText(next)!;
  } while (start !== '');
  return items;
}

test('CAS and CAD distinguish a missing key from a different value', () => {
  scenario(`cas k a b => :-1
         cad k a => :-1
         set k a ex 100 => +OK
         cas k x b => :0
         ttl k => :100
         cas k a b => :1
         ttl k => :-1
         cas k b c px 5000 => :1
         ttl k => :5
         cad k b => :0
         cad k c => :1
         set k a => +OK
         cas k a b exat 1 => :1
         exists k => :0
         cas k a b ex 0 => -ERR invalid expire time in 'cas' command
         cas k a b ex 1 px 1 => -ERR syntax error
         cas k a b keepttl => -ERR syntax error
         sadd s m => :1
         cas s m n => ${WRONG_TYPE}
         cad s m => ${WRONG_TYPE}`);
});

test('PKSETEXAT sets a value with an absolute expiry', () => {
  scenario(`pksetexat k 1700000100 v => +OK
         get k => "v"
         ttl k => :100
         pksetexat k 1600000000 v => +OK
         exists k => :0
         pksetexat k soon v => -ERR value is not an integer or out of range`);
});

test('the field scans return fields in name order, and the first field of the next page', () => {
  scenario(`hset h d 4 b 2 a 1 e 5 c 3 => :5
         hscanx h "" count 2 => ["c", ["a", "1", "b", "2"]]
         hscanx h bb => ["", ["c", "3", "d", "4", "e", "5"]]
         hscanx h "" match [ae] count 4 => ["e", ["a", "1"]]
         hscanx none "" => ["", []]
         pkhscanrange h b d => ["", ["b", "2", "c", "3", "d", "4"]]
         pkhscanrange h "" d limit 1 => ["b", ["a", "1"]]
         pkhrscanrange h d b limit 2 => ["b", ["d", "4", "c", "3"]]
         pkhrscanrange h "" "" match [ae] => ["", ["e", "5", "a", "1"]]
         pkhscanrange h d b => -ERR the start of the range is past its end
         pkhrscanrange h b d => -ERR the start of the range is past its end
         pkhscanrange h a b limit 0 => -ERR value is not an integer or out of range
         pkhscanrange h a b count 1 => -ERR syntax error
         set s v => +OK
         hscanx s "" => ${WRONG_TYPE}`);
});

test('HSCANX returns every field of a large hash once', () => {
  const slot = new FakeSlot(0);
  const names = Array.from({ length: 1500 }, (_, at) => `field:${at}`);
  execute(slot, toArgs('hset', 'h', ...names.flatMap((name) => [name, 'value'])));
  assert.match(run(slot, 'hscanx h "" count 1'), /^\["talus:cursor:\d+"/);
  const items = readAllPages(slot, (start) => ['hscanx', 'h', start, 'count', '200']);
  assert.deepEqual(items.filter((item) => item !== 'value').sort(), names.sort());
});

test('in a hash-partitioned table, SCANX iterates over one type, and scans by name are rejected', () => {
  const slot = new FakeSlot(0);
  const names = Array.from({ length: 30 }, (_, at) => `set:${at}`);
  for (const name of names) {
    run(slot, `sadd ${name} m`);
    run(slot, `set string:${name} v`);
  }
  assert.deepEqual(readAllPages(slot, (start) => ['scanx', 'SET', start]).toSorted(), names.sort());
  assert.deepEqual(
    readAllPages(slot, (start) => ['scanx', 'string', start, 'match', '*:7']),
    ['string:set:7'],
  );
  for (const line of ['scanx set set:1', 'pkscanrange set a z', 'pkrscanrange string_with_value "" ""'])
    assert.match(run(slot, line), /^-ERR the keys of this table are not ordered by name/);
  assert.match(run(slot, 'scanx stream ""'), /^-ERR invalid type/);
});
