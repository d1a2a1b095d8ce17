/**
 * Tests the parsing of a master's replication stream at arbitrary chunk boundaries, and the translation of
 * its commands.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommands } from '../../src/import-export/client/command-encoding.js';
import { withAbsoluteExpiry } from '../../src/import-export/source/absolute-expiries.js';
import { CommandTranslator, type ImportAction } from '../../src/import-export/source/command-translator.js';
import { ReplicationLag } from '../../src/import-export/source/replication-lag.js';
import { ReplicationParser } from '../../src/import-export/source/replication-parser.js';
import { withDeferredExpiry } from '../../src/import-export/target/deferred-expiries.js';
import { decodeDumpPayload, encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { encodeFileHeader, encodeSelectDatabase } from '../../src/rdb/file-writer.js';
import { readExpiringHashFields } from '../../src/rdb/read-value.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { rdbFile } from '../rdb/files.js';

const EOF_MARKER = 'f'.repeat(40);

const smallFile = (): Promise<Buffer> => rdbFile(encodeFileHeader({}), encodeSelectDatabase(0));

function read(bytes: Buffer, chunkBytes: number): string[] {
  const stream = new ReplicationParser();
  const seen: string[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    stream.feed(bytes.subarray(at, at + chunkBytes));
    for (let item = stream.next(); item !== undefined; item = stream.next()) {
      if (item.kind === 'data') seen.push(item.item.kind);
      else if (item.kind === 'command') seen.push(`${item.argv.join(' ')} @${item.offset}`);
      else seen.push(item.text);
      if (item.kind === 'line' && item.text.startsWith('+FULLRESYNC')) stream.expectRdb(100);
    }
  }
  return seen;
}

test('an RDB with a length or an EOF marker is followed by commands with their offsets', async () => {
  const file = await smallFile();
  const commands = encodeCommands([['SET', 'k', 'v'], ['PING']]);
  for (const [head, tail] of [
    [`$${file.length}`, ''],
    [`$EOF:${EOF_MARKER}`, EOF_MARKER],
  ]) {
    const lines = Buffer.from(`+PONG\r\n\n\n+FULLRESYNC id 100\r\n\n${head}\r\n`);
    const all = Buffer.concat([lines, file, Buffer.from(tail!), ...commands]);
    for (const chunkBytes of [1, 13, all.length]) {
      assert.deepEqual(read(all, chunkBytes), [
        '+PONG',
        '+FULLRESYNC id 100',
        'database',
        'end',
        'SET k v @127',
        'PING @141',
      ]);
    }
  }
});

test('an RDB that ends before its announced length is rejected', async () => {
  const file = await smallFile();
  const all = Buffer.concat([
    Buffer.from(`+FULLRESYNC id 100\r\n$${file.length + 9}\r\n`),
    file,
    Buffer.alloc(9),
  ]);
  assert.throws(() => read(all, all.length), /shorter than its announced length/);
});

function translate(commands: CommandTranslator, line: string): string[] {
  const show = (effect: ImportAction): string => {
    if (effect.kind === 'write') return `${effect.write.database}: ${effect.write.argv.join(' ')}`;
    if (effect.kind === 'functions') return `everywhere: ${effect.argv.join(' ')}`;
    if (effect.kind === 'flushSlots') return `flush slots ${effect.ranges.join(' ')}`;
    return effect.kind === 'flush' ? `flush ${effect.database}` : effect.reason;
  };
  return [...commands.translate(line.split(' ').map((word) => Buffer.from(word)))].map(show);
}

test('commands of one database become commands on one table', () => {
  const commands = new CommandTranslator((database) => (database === 2 ? 'shop' : undefined));
  const lines = ['SET elsewhere 1', 'SELECT 2', 'MULTI', 'MSET a 1 b 2', 'DEL a b', 'EXEC', 'PUBLISH c m'];
  assert.deepEqual(
    lines.flatMap((line) => translate(commands, line)),
    ['shop: SET a 1', 'shop: SET b 2', 'shop: DEL a', 'shop: DEL b'],
  );
  assert.deepEqual(translate(commands, 'MOVE a 5'), ['shop: UNLINK a']);
  assert.deepEqual(translate(commands, 'FLUSHDB'), ['flush shop']);
  assert.match(translate(commands, 'SWAPDB 0 2').join(), /swapped databases/);
  translate(commands, 'SELECT 5');
  assert.match(translate(commands, 'MOVE a 2').join(), /moved or copied into database 2/);
  assert.deepEqual(translate(commands, 'MOVE a 3'), []);
  assert.deepEqual(translate(commands, 'FUNCTION DELETE lib'), ['everywhere: FUNCTION DELETE lib']);
});

test('the DB option of COPY is recognized in any position and mapped to the target table', () => {
  const commands = new CommandTranslator((database) => (database === 2 ? 'shop' : undefined));
  translate(commands, 'SELECT 2');
  assert.deepEqual(
    ['COPY a b REPLACE DB 2', 'COPY a b DB 2', 'COPY a b REPLACE', 'COPY a b'].flatMap((line) =>
      translate(commands, line),
    ),
    ['shop: COPY a b REPLACE', 'shop: COPY a b', 'shop: COPY a b REPLACE', 'shop: COPY a b'],
  );
  assert.deepEqual(translate(commands, 'COPY a b REPLACE DB 1'), []);
  translate(commands, 'SELECT 1');
  assert.match(translate(commands, 'COPY a b REPLACE DB 2').join(), /moved or copied into database 2/);
  const all = new CommandTranslator(String);
  assert.deepEqual(translate(all, 'COPY a b REPLACE DB 4'), ['0: COPY a b REPLACE DB 4']);
});

test('replication-only commands are translated into client commands', () => {
  const commands = new CommandTranslator(() => 't');
  const bloom = 'BF.INSERT b CAPACITY 100 ERROR 0.01 TIGHTENING 0.5 SEED items';
  const cases: readonly (readonly [line: string, ...effects: string[]])[] = [
    ['xtrim x maxlen = 0 limit 100 delref', 't: XTRIM x maxlen = 0 delref'],
    ['xtrim x limit 5 minid ~ 7', 't: XTRIM x minid ~ 7 limit 5'],
    [
      'xadd x nomkstream keepref minid = 3-0 limit 5 9-0 limit 1',
      't: XADD x NOMKSTREAM minid = 3-0 9-0 limit 1',
    ],
    [
      'xadd x idmp p a maxlen = 0 limit 9 5-0 f v',
      't: XADD x 5-0 f v',
      't: XIDMPRECORD x p a 5-0',
      't: XTRIM x maxlen = 0',
    ],
    ['xadd x idmp p maxlen acked 5-0 f v', 't: XADD x 5-0 f v', 't: XIDMPRECORD x p maxlen 5-0'],
    ['xadd x idmpauto p 5-0 f v', 't: XADD x 5-0 f v'],
    ['xadd x idmp p a * f v'],
    ['xadd x idmpauto p maxlen ~ 5 * f v'],
    [`${bloom} EXPANSION 2 ITEMS a seed`, 't: BF.INSERT b CAPACITY 100 ERROR 0.01 EXPANSION 2 ITEMS a seed'],
    [`${bloom} EXPANSION 4`, 't: BF.RESERVE b 0.01 100 EXPANSION 4'],
    [`${bloom} NONSCALING`, 't: BF.RESERVE b 0.01 100 NONSCALING'],
    ['BF.INSERT b VALIDATESCALETO 9 NOCREATE ITEMS a', 't: BF.INSERT b NOCREATE ITEMS a'],
    ['TRIMSLOTS RANGES 2 0 5 9 9', 'flush slots 0,5 9,9'],
    ['CLUSTER FLUSHSLOT 7 SYNC', 'flush slots 7,7'],
  ];
  for (const [line, ...effects] of cases) assert.deepEqual(translate(commands, line), effects, line);
});

test('an expiry is recognized after a list of fields, but never inside user data', () => {
  const withDeferred = (line: string): string =>
    withDeferredExpiry(withAbsoluteExpiry(line.split(' '), () => 0)).argv.join(' ');
  const time = withDeferred('HPEXPIREAT h 5 FIELDS 1 f').split(' ')[2];
  assert.notEqual(time, '5');
  assert.equal(
    withDeferred('HSETEX h FIELDS 2 pxat 1 fields 2 PXAT 5'),
    `HSETEX h FIELDS 2 pxat 1 fields 2 PXAT ${time}`,
  );
  assert.equal(withDeferred('HGETEX h FIELDS 1 pxat PXAT 5'), `HGETEX h FIELDS 1 pxat PXAT ${time}`);
  for (const line of ['SET k v IFEQ pxat GET', 'SET k v IFNE ex GET']) assert.equal(withDeferred(line), line);
});

test('relative expiries are converted using the time at which the source ran the command', () => {
  const absolute = (line: string): string => withAbsoluteExpiry(line.split(' '), () => 1000).join(' ');
  const cases: readonly (readonly [line: string, expected: string])[] = [
    ['EXPIRE k 5', 'PEXPIREAT k 6000'],
    ['pexpire k 5 NX', 'PEXPIREAT k 1005 NX'],
    ['EXPIREAT k 5', 'PEXPIREAT k 5000'],
    ['SETEX k 5 v', 'SET k v PXAT 6000'],
    ['PSETEX k 5 ex', 'SET k ex PXAT 1005'],
    ['SET k EX NX EX 5', 'SET k EX NX PXAT 6000'],
    ['SET k PX', 'SET k PX'],
    ['SET k v EXAT 5', 'SET k v PXAT 5000'],
    ['GETEX k PX 5', 'GETEX k PXAT 1005'],
    ['RESTORE k 5 payload REPLACE', 'RESTORE k 1005 payload REPLACE ABSTTL'],
    ['RESTORE k 5 payload ABSTTL', 'RESTORE k 5 payload ABSTTL'],
    ['RESTORE k 0 payload', 'RESTORE k 0 payload'],
    ['HEXPIRE k 5 FIELDS 1 f', 'HPEXPIREAT k 6000 FIELDS 1 f'],
    ['LPUSH k EX 5', 'LPUSH k EX 5'],
  ];
  for (const [line, expected] of cases) assert.equal(absolute(line), expected);
});

test('the estimated source time of an offset is close to the actual time and never later', () => {
  const lag = new ReplicationLag();
  lag.reset(100, 0);
  for (let second = 1; second <= 10_000; second++) lag.addSample(100 + second * 10, second * 1000);
  for (const second of [3, 1800, 9_999]) {
    const beforeMs = lag.timeBefore(100 + second * 10, 20_000_000);
    assert.ok(beforeMs < second * 1000, `${beforeMs}`);
    assert.ok(beforeMs >= (second - 16) * 1000, `${beforeMs}`);
  }
  assert.equal(lag.timeBefore(1_000_000, 10_000_500), 10_000_000);
  assert.equal(lag.timeBefore(1_000_000, 20_000_000), 19_998_000);
});

test('only absolute expiries are deferred', () => {
  const deferredArgs = (line: string): string[] => withDeferredExpiry(line.split(' ')).argv.map(String);
  const deferredBaseMs = 2 ** 50;
  assert.deepEqual(deferredArgs('PEXPIREAT k 5'), ['PEXPIREAT', 'k', String(deferredBaseMs + 5)]);
  assert.deepEqual(deferredArgs('SET k pxat KEEPTTL'), ['SET', 'k', 'pxat', 'KEEPTTL']);
  assert.equal(deferredArgs('SET k v PXAT 7').at(-1), String(deferredBaseMs + 7));
  assert.equal(deferredArgs('PEXPIREAT k 9000000000000000000')[2], String(deferredBaseMs + 2 ** 52));
  assert.equal(deferredArgs('RESTORE k 9 payload ABSTTL')[2], String(deferredBaseMs + 9));
  assert.equal(deferredArgs('RESTORE k 9 payload REPLACE')[2], '9');
});

test('field expiries are deferred like key expiries, in any argument position', () => {
  const deferredBaseMs = 5 * 2 ** 43;
  const deferredArgs = (line: string): string[] => withDeferredExpiry(line.split(' ')).argv.map(String);
  const fieldTime = (atMs: number): number => Number(deferredArgs(`HPEXPIREAT h ${atMs} FIELDS 1 f`)[2]);
  assert.equal(fieldTime(2 ** 43), 2 ** 43, 'an expiry that is centuries away is not deferred');
  assert.equal(
    fieldTime(deferredBaseMs + 5),
    deferredBaseMs + 2 ** 43,
    'a real expiry is never mistaken for a deferred one',
  );
  assert.equal(fieldTime(2 ** 60), 2 ** 46 - 1, "Valkey's later times are capped");
  assert.equal(deferredArgs('HPEXPIREAT h 5 FIELDS 1 f')[2], String(deferredBaseMs + 5));
  assert.equal(deferredArgs('HSETEX h FNX PXAT 5 FIELDS 1 f v')[4], String(deferredBaseMs + 5));
  assert.deepEqual(deferredArgs('HSETEX h FIELDS 1 pxat 5'), ['HSETEX', 'h', 'FIELDS', '1', 'pxat', '5']);
  assert.equal(deferredArgs('MSETEX 1 pxat v PXAT 5').at(-1), String(2 ** 50 + 5));
  const fields = [
    { key: Buffer.from('expiring'), value: Buffer.from('1'), expireAtMs: 7 },
    { key: Buffer.from('persistent'), value: Buffer.from('2') },
  ];
  const payload = encodeDumpPayload(writeValue({ kind: 'hash', count: 2, fields, firstExpiryMs: 7 }));
  const { argv, ofFields } = withDeferredExpiry(['RESTORE', 'h', 0, payload]);
  assert.ok(ofFields);
  assert.deepEqual(readExpiringHashFields(decodeDumpPayload(argv[3] as Buffer)!), [
    { ...fields[0]!, expireAtMs: deferredBaseMs + 7 },
    fields[1],
  ]);
});

test("Sentinel's messages do not keep a source from being idle", () => {
  const isWrite = (line: string) =>
    new CommandTranslator(String).isClientWrite(line.split(' ').map((word) => Buffer.from(word)));
  assert.deepEqual(
    ['SELECT 0', 'MULTI', 'PUBLISH __sentinel__:hello x', 'EXEC', 'PING', 'SET k v'].filter(isWrite),
    ['SET k v'],
  );
});
