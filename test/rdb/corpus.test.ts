/** Every type of value that a Redis or Valkey ever wrote, through a file and through RESTORE. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Argv as Command,
  argToBuffer as wordBytes,
} from '../../src/import-export/client/command-encoding.js';
import { ValueCommands } from '../../src/import-export/import/value-commands.js';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import type { RdbItem } from '../../src/rdb/file-reader.js';
import { encodeKey, encodeSelectDatabase } from '../../src/rdb/file-writer.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, run, show, words } from '../commands/harness.js';
import { ARRAY_VALUE, CORPUS, EMPTY, MODULE_VALUE, ODD, type Sample, TEMPLATE } from './corpus.js';
import { rdbFile, readRdbFile } from './files.js';

/** How values of each kind are looked at. */
const READING: Readonly<Record<string, readonly string[]>> = {
  string: ['get k'],
  list: ['lrange k 0 -1'],
  set: ['smembers k'],
  zset: ['zrange k 0 -1 withscores'],
  hash: ['hgetall k', 'hpexpiretime k fields 2 name number'],
  stream: ['xrange k - +', 'xpending k group', 'xpending k group - + 10', 'xinfo groups k'],
};

function contents(slot: FakeSlot): readonly string[] {
  const kind = run(slot, 'type k').slice(1);
  return [kind, ...(READING[kind] ?? []).map((line) => run(slot, line))].map(withoutIdleTimes);
}

/** How long ago an entry was delivered. */
function withoutIdleTimes(text: string): string {
  return text.replace(/(\["\d+-\d+", "\w*"), :\d+/g, '$1');
}

function made(lines: readonly string[]): readonly string[] {
  const slot = new FakeSlot(1000);
  for (const line of lines) assert.doesNotMatch(run(slot, line), /^-/, line);
  return contents(slot);
}

function fileOf(isValkeys: boolean, value: Buffer): Promise<Buffer> {
  const header = isValkeys ? [Buffer.from('VALKEY080')] : [Buffer.from('REDIS0015'), TEMPLATE];
  return rdbFile(...header, encodeSelectDatabase(0), ...encodeKey(Buffer.from('k'), undefined, value));
}

function itemsOf(file: Buffer, chunkBytes = file.length): readonly RdbItem[] {
  const items = readRdbFile(file, chunkBytes);
  assert.equal(items.at(-1)?.kind, 'end');
  return items;
}

/** As an import does it. */
function imported(items: readonly RdbItem[]): readonly string[] {
  const slot = new FakeSlot(1000);
  const value = new ValueCommands(false);
  const tell = (commands: Iterable<Command>): void => {
    for (const argv of commands) {
      const reply = show(execute(slot, argv.map(wordBytes)));
      assert.doesNotMatch(reply, /^-/, String(argv[0]));
    }
  };
  for (const item of items) {
    if (item.kind === 'key') tell(value.begin(item.key, item.expireAtMs));
    if (item.kind === 'part') tell(value.add(item.part));
    if (item.kind === 'valueEnd') tell(value.end());
  }
  return contents(slot);
}

function restored({ value, isValkeys }: Sample, rules?: number): readonly string[] {
  const slot = new FakeSlot(1000);
  if (rules !== undefined) slot.rules = rules;
  const payload = encodeDumpPayload([value], isValkeys ? 80 : 15);
  const reply = show(execute(slot, [...words('restore k 0'), payload]));
  return reply === '+OK' ? contents(slot) : [reply];
}

for (const sample of [...CORPUS, ...ODD]) {
  test(`type ${sample.value[0]}, ${sample.name}: from a file and by RESTORE`, async () => {
    const expected = made(sample.same);
    const file = await fileOf(sample.isValkeys === true, sample.value);
    assert.deepEqual(imported(itemsOf(file)), expected);
    if (file.length < 5000) assert.deepEqual(imported(itemsOf(file, 1)), expected);
    assert.deepEqual(restored(sample), sample.onlyInFiles ? ['-ERR Bad data format'] : expected);
  });
}

test('nodes that know less apply RESTORE as they did, also when they know more by now', () => {
  const [shortLength, , ...odd] = ODD;
  const news = [...CORPUS.filter(({ value }) => value[0]! > 25), ...odd];
  for (const sample of news) assert.deepEqual(restored(sample, 5), ['-ERR Bad data format'], sample.name);
  for (const sample of CORPUS.filter(({ value }) => value[0]! <= 25))
    assert.deepEqual(restored(sample, 5), made(sample.same), sample.name);
  // Misread, but alike by all.
  assert.match(restored(shortLength!, 5).join(), /z", "98"]$/);
});

test('collections without elements are told, and passed over', async () => {
  for (const value of EMPTY) {
    const kinds = itemsOf(await fileOf(false, value), 1).map(({ kind }) => kind);
    assert.deepEqual(kinds, ['database', 'empty', 'end'], `type ${value[0]}`);
    assert.deepEqual(restored({ name: '', same: [], value }), ['-ERR Bad data format']);
  }
});

test('what Talus has not is passed over, and named', async () => {
  const kinds = async (value: Buffer): Promise<readonly string[]> =>
    itemsOf(await fileOf(false, value), 1).map(({ kind }) => kind);
  assert.deepEqual(await kinds(MODULE_VALUE), ['database', 'module', 'end']);
  assert.deepEqual(await kinds(ARRAY_VALUE), ['database', 'array', 'end']);
});

test('each other type is refused with the name of its key', async () => {
  const known = new Set([...CORPUS.map(({ value }) => value[0]!), 7, 28]);
  for (let type = 0; type <= 200; type++) {
    if (known.has(type)) continue;
    const file = await fileOf(false, Buffer.of(type, 1, 2, 3));
    assert.throws(
      () => itemsOf(file),
      /key "k" has a (value of the unknown type|module's value)/,
      String(type),
    );
  }
});
