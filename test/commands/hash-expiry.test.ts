/**
 * Tests hash field expiry against the manuals of Redis 7.4 and 8. Debian's Redis does not have these
 * commands.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { FakeSlot } from './fake-slot.js';
import { execute, run, scenario, show, splitArgs } from './harness.js';

test('an expired field is invisible to all commands', () => {
  scenario(`hset h a 1 b 2 c 3 d 4 => :4
         hpexpire h 1000 fields 2 a c => [:1, :1]
         hlen h => :4
         hpttl h fields 3 a b none => [:1000, :-1, :-2]
         +999
         hget h a => "1"
         httl h fields 1 a => [:1]
         +1
         hget h a => nil
         hmget h a b c d => [nil, "2", nil, "4"]
         hexists h a => :0
         hstrlen h c => :0
         hlen h => :2
         hgetall h => {"b": "2", "d": "4"}
         hkeys h => ["b", "d"]
         hvals h => ["2", "4"]
         hscan h 0 => ["0", ["b", "2", "d", "4"]]
         hrandfield h 9 => ["b", "d"]
         httl h fields 2 a b => [:-2, :-1]
         hexpire h 9 fields 1 a => [:-2]
         hpersist h fields 1 a => [:-2]
         hdel h a => :0
         hincrby h a 5 => :5
         httl h fields 1 a => [:-1]
         hset h c 1 => :1
         hsetnx h c 2 => :0
         hlen h => :4`);
});

test('a hash is deleted with its last field', () => {
  scenario(`hset h a 1 b 2 => :2
         hexpire h 1 fields 1 a => [:1]
         hexpire h 5 fields 1 b => [:1]
         ttl h => :-1
         +1000
         exists h => :1
         dbsize => :1
         +4000
         exists h => :0
         type h => +none
         dbsize => :0
         keys * => []
         set h v => +OK
         del h => :1
         hset h a 1 b 2 => :2
         hexpire h 1 fields 1 a => [:1]
         +1000
         hdel h b => :1
         exists h => :0
         hset h a 1 => :1
         hexpire h 0 fields 1 a => [:2]
         exists h => :0`);
});

test("the key's TTL is independent of its fields' TTLs", () => {
  scenario(`hset h a 1 => :1
         hexpire h 100 fields 1 a => [:1]
         expire h 50 => :1
         ttl h => :50
         persist h => :1
         ttl h => :-1
         rename h g => +OK
         copy g h => :1
         httl h fields 1 a => [:100]
         hset h a 2 => :0
         httl h fields 1 a => [:-1]
         httl g fields 1 a => [:100]`);
});

test('HEXPIRE and related commands handle conditions, absolute times and invalid arguments', () => {
  scenario(`hset h a 1 b 2 => :2
         hexpire h 100 xx fields 1 a => [:0]
         hexpire h 100 gt fields 1 a => [:0]
         hexpire h 100 lt fields 1 a => [:1]
         hexpire h 200 nx fields 2 a b => [:0, :1]
         hexpire h 150 gt fields 2 a b => [:1, :0]
         hexpire h 100 lt fields 2 a b => [:1, :1]
         hexpire h 100 FIELDS 2 a b XX => [:1, :1]
         hexpireat h 1700000300 fields 1 a => [:1]
         hexpiretime h fields 1 a => [:1700000300]
         hpexpireat h 1700000300001 fields 1 a => [:1]
         hpexpiretime h fields 1 a => [:1700000300001]
         hexpiretime h fields 1 a => [:1700000301]
         hexpire h 5 nx fields 2 b b => [:0, :0]
         hpersist h fields 3 a a none => [:1, :-1, :-2]
         hexpire h 5 nx fields 2 a a => [:1, :0]
         hexpire h 0 fields 2 a a => [:2, :-2]
         hexpire h -1 fields 1 a => -ERR invalid expire time, must be >= 0
         hexpire h x fields 1 a => -ERR value is not an integer or out of range
         hexpire h 9223372036854775807 fields 1 a => -ERR invalid expire time in 'hexpire' command
         hexpire h 1 nx gt fields 1 a => -ERR Multiple condition flags specified
         hexpire h 1 fields 0 a => -ERR Parameter \`numFields\` should be greater than 0
         hexpire h 1 fields 2 a => -ERR wrong number of arguments
         hexpire h 1 fields 1 a b => -ERR unknown argument: b
         hexpire h 1 nx nx nx => -ERR missing FIELDS argument
         httl h fields 2 a => -ERR The \`numfields\` parameter must match the number of arguments
         httl h fields x a => -ERR Number of fields must be a positive integer
         httl h field 1 a => -ERR Mandatory argument FIELDS is missing or not at the right position
         httl none fields 2 a b => [:-2, :-2]
         set s v => +OK
         httl s fields 1 a => -WRONGTYPE Operation against a key holding the wrong kind of value
         hexpire s 1 fields 1 a => -WRONGTYPE Operation against a key holding the wrong kind of value`);
});

test('HGETEX, HSETEX and HGETDEL handle their options', () => {
  scenario(`hsetex h ex 10 fields 2 a 1 b 2 => :1
         httl h fields 2 a b => [:10, :10]
         hsetex h fnx fields 2 b 3 c 3 => :0
         hsetex h fxx fields 2 b 3 c 3 => :0
         hsetex h fxx keepttl fields 2 a 5 b 6 => :1
         httl h fields 2 a b => [:10, :10]
         hsetex h fields 1 b 7 => :1
         httl h fields 2 a b => [:10, :-1]
         hgetex h fields 3 a b none => ["5", "7", nil]
         hgetex h ex 20 fields 3 a b none => ["5", "7", nil]
         httl h fields 3 a b none => [:20, :20, :-2]
         hgetex h persist fields 1 a => ["5"]
         httl h fields 2 a b => [:-1, :20]
         hincrby h b 1 => :8
         hincrbyfloat h b 0.5 => "8.5"
         httl h fields 1 b => [:20]
         hgetex h exat 1 fields 1 b => ["8.5"]
         hexists h b => :0
         hsetex h pxat 1 fields 1 b 1 => :1
         hexists h b => :0
         hgetdel h fields 3 a a none => ["5", nil, nil]
         exists h => :0
         hgetdel h fields 1 a => [nil]
         hgetex h fields 1 a => [nil]
         hsetex h fxx fields 1 a 1 => :0
         hsetex h ex 1 keepttl fields 1 a 1 => -ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified
         hgetex h ex 1 px 1 fields 1 a => -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
         hsetex h fnx fxx fields 1 a 1 => -ERR Only one of FXX or FNX arguments can be specified
         hsetex h fields 2 a 1 => -ERR wrong number of arguments
         hgetex h fnx fields 1 a => -ERR unknown argument: fnx
         hgetex h ex 1 persist => -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified`);
});

test('DUMP and RESTORE keep the expiry times of fields', () => {
  const slot = new FakeSlot(1_700_000_000_000);
  run(slot, 'hset h a 1 b 2 c 3 dead 4');
  run(slot, 'hpexpire h 1 fields 1 dead');
  run(slot, 'hpexpire h 500 fields 1 a');
  run(slot, 'hpexpire h 900 fields 1 b');
  slot.nowMs += 10;
  const dumped = execute(slot, splitArgs('dump h'));
  assert.ok(dumped.kind === 'bulk');
  const restore = (): string =>
    show(execute(slot, [...splitArgs('restore copy 0'), dumped.bytes, ...splitArgs('replace')]));
  assert.equal(restore(), '+OK');
  assert.equal(run(slot, 'hpttl copy fields 4 a b c dead'), '[:490, :890, :-1, :-2]');
  slot.nowMs += 490;
  assert.equal(restore(), '+OK');
  assert.equal(run(slot, 'hgetall copy'), '{"c": "3", "b": "2"}');
});

test('RESTORE reads field expiries in the formats of Redis and Valkey', () => {
  const time = (ms: bigint): Buffer => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64LE(ms);
    return bytes;
  };
  const payloadOf = (version: number, ...parts: readonly (Buffer | readonly number[])[]): Buffer => {
    const value = Buffer.concat(parts.map((part) => Buffer.from(part)));
    return encodeDumpPayload([value], version);
  };
  const text = (value: string): readonly number[] => [value.length, ...Buffer.from(value)];
  const packed = [0x81, 97, 2, 1, 1, 0xf1, 0x88, 0x13, 3, 0x81, 98, 2, 2, 1, 0, 1, 0xff];
  const found = [
    payloadOf(12, [24], time(5000n), [2, 1], text('a'), text('1'), [0], text('b'), text('2')),
    payloadOf(12, [25], time(5000n), [packed.length + 6], [packed.length + 6, 0, 0, 0, 6, 0], packed),
    payloadOf(80, [22, 2], text('a'), text('1'), time(5000n), text('b'), text('2'), time(-1n)),
  ].map((payload) => {
    const slot = new FakeSlot(1000);
    assert.equal(show(execute(slot, [...splitArgs('restore h 0'), payload])), '+OK');
    return `${run(slot, 'hgetall h')} ${run(slot, 'hpexpiretime h fields 2 a b')}`;
  });
  assert.deepEqual(found, Array(3).fill('{"a": "1", "b": "2"} [:5000, :-1]'));
});

test('restoring a hash whose fields have all expired creates no key', () => {
  const slot = new FakeSlot(1000);
  run(slot, 'hset h a 1');
  run(slot, 'hpexpire h 10 fields 1 a');
  const dumped = execute(slot, splitArgs('dump h'));
  assert.ok(dumped.kind === 'bulk');
  slot.nowMs += 10;
  assert.equal(show(execute(slot, [...splitArgs('restore copy 100'), dumped.bytes])), '+OK');
  assert.equal(run(slot, 'exists copy'), ':0');
});
