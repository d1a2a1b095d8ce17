/** Tests every value type that Redis or Valkey has written, both in an RDB file and through RESTORE. */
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
import { execute, run, show, splitArgs } from '../commands/harness.js';
import { ARRAY_VALUE, CORPUS, EMPTY, MODULE_VALUE, ODD, type Sample, TEMPLATE } from './corpus.js';
import { rdbFile, readRdbFile } from './files.js';

/** The commands that read a value of each type. */
const READ_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  string: ['get k'],
  list: ['lrange k 0 -1'],
  set: ['smembers k'],
  zset: ['zrange k 0 -1 withscores'],
  hash: ['hgetall k', 'hpexpiretime k fields 2 name number'],
  stream: ['xrange k - +', 'xpending k group', 'xpending k group - + 10', 'xinfo groups k'],
};

function contents(slot: FakeSlot): readonly string[] {
  const kind = run(slot, 'type k').slice(1);
  return [kind, ...(READ_COMMANDS[kind] ?? []).map((line) => run(slot, line))].map(withoutIdleTimes);
}

/** Removes the idle times of pending stream entries. */
function withoutIdleTimes(text: string): string {
  return text.replace(/(\["\d+-\d+", "\w*"), :\d+/g, '$1');
}

function fromCommands(lines: readonly string[]): readonly string[] {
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

/** Loads the items as an import does. */
function imported(items: readonly RdbItem[]): readonly string[] {
  const slot = new FakeSlot(1000);
  const value = new ValueCommands(false);
  const executeAll = (commands: Iterable<Command>): void => {
    for (const argv of commands) {
      const reply = show(execute(slot, argv.map(wordBytes)));
      assert.doesNotMatch(reply, /^-/, String(argv[0]));
    }
  };
  for (const item of items) {
    if (item.kind === 'key') executeAll(value.begin(item.key, item.expireAtMs));
    if (item.kind === 'part') executeAll(value.add(item.part));
    if (item.kind === 'valueEnd') executeAll(value.end());
  }
  return contents(slot);
}

function restored({ value, isValkeys }: Sample, featureLevel?: number): readonly string[] {
  const slot = new FakeSlot(1000);
  if (featureLevel !== undefined) slot.featureLevel = featureLevel;
  const payload = encodeDumpPayload([value], isValkeys ? 80 : 15);
  const reply = show(execute(slot, [...splitArgs('restore k 0'), payload]));
  return reply === '+OK' ? contents(slot) : [reply];
}

for (const sample of [...CORPUS, ...ODD]) {
  test(`type ${sample.value[0]}, ${sample.name}: from a file and by RESTORE`, async () => {
    const expected = fromCommands(sample.same);
    const file = await fileOf(sample.isValkeys === true, sample.value);
    assert.deepEqual(imported(itemsOf(file)), expected);
    if (file.length < 5000) assert.deepEqual(imported(itemsOf(file, 1)), expected);
    assert.deepEqual(restored(sample), sample.onlyInFiles ? ['-ERR Bad data format'] : expected);
  });
}

test('RESTORE at an older feature level keeps its old behavior, even on an upgraded node', () => {
  const [shortLength, , ...odd] = ODD;
  const newerSamples = [...CORPUS.filter(({ value }) => value[0]! > 25), ...odd];
  for (const sample of newerSamples)
    assert.deepEqual(restored(sample, 5), ['-ERR Bad data format'], sample.name);
  for (const sample of CORPUS.filter(({ value }) => value[0]! <= 25))
    assert.deepEqual(restored(sample, 5), fromCommands(sample.same), sample.name);
  // The value is misread, but in the same way on every replica.
  assert.match(restored(shortLength!, 5).join(), /z", "98"]$/);
});

test('empty collections are reported and skipped', async () => {
  for (const value of EMPTY) {
    const kinds = itemsOf(await fileOf(false, value), 1).map(({ kind }) => kind);
    assert.deepEqual(kinds, ['database', 'empty', 'end'], `type ${value[0]}`);
    assert.deepEqual(restored({ name: '', same: [], value }), ['-ERR Bad data format']);
  }
});

test('unsupported values are reported and skipped', async () => {
  const kinds = async (value: Buffer): Promise<readonly string[]> =>
    itemsOf(await fileOf(false, value), 1).map(({ kind }) => kind);
  assert.deepEqual(await kinds(MODULE_VALUE), ['database', 'module', 'end']);
  assert.deepEqual(await kinds(ARRAY_VALUE), ['database', 'array', 'end']);
});

test('any other type is rejected with the name of its key', async () => {
  const known = new Set([...CORPUS.map(({ value }) => value[0]!), 7, 28]);
  for (let type = 0; type <= 200; type++) {
    if (known.has(type)) continue;
    const file = await fileOf(false, Buffer.of(type, 1, 2, 3));
    assert.throws(() => itemsOf(file), /key "k": (unknown value type|the module value format)/, String(type));
  }
});
