/**
 * Tests Redis module values: they are read with any chunking, stored as keys and dumped unchanged. Corrupt
 * values and unknown modules are rejected.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { argToBuffer } from '../../src/import-export/client/command-encoding.js';
import { FileCheck } from '../../src/import-export/import/file-check.js';
import { ValueCommands } from '../../src/import-export/import/value-commands.js';
import { decodeDumpPayload, encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { type RdbItem, RdbReader } from '../../src/rdb/file-reader.js';
import { encodeFileHeader, encodeKey, withRdbTrailer } from '../../src/rdb/file-writer.js';
import { Input } from '../../src/rdb/input.js';
import { integerElement, stringElement } from '../../src/rdb/module-element-reader.js';
import { readValue } from '../../src/rdb/read-value.js';
import type { ModuleElement } from '../../src/rdb/value.js';
import { writeValue } from '../../src/rdb/write-value.js';
import type { Reply } from '../../src/resp/reply.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, run, show, splitArgs } from '../commands/harness.js';
import { InMemorySlot } from '../conformance/in-memory-slot.js';

const WIDTH = 1000;
const DEPTH = 3;

function counters(): Buffer {
  const bytes = Buffer.alloc(4 * WIDTH * DEPTH);
  for (const at of [0, 239, 240, 1999, 2999]) bytes.writeUInt32LE(at + 1, 4 * at);
  return bytes;
}

function sketch(...elements: readonly ModuleElement[]): Buffer {
  return encodeDumpPayload(writeValue({ kind: 'module', module: 'CMSk-TYPE', version: 0, elements }));
}

const VALID_HEADER = [WIDTH, DEPTH, 2n ** 60n].map(integerElement);

function restored(payload: Buffer, slot = new FakeSlot(1000)): string {
  return show(execute(slot, [...splitArgs('restore k 0'), payload]));
}

test('a restored value behaves like any other key, and is dumped unchanged', () => {
  const slot = new FakeSlot(1000);
  const payload = sketch(...VALID_HEADER, stringElement(counters()));
  assert.equal(restored(payload, slot), '+OK');
  assert.equal(run(slot, 'type k'), '+CMSk-TYPE');
  assert.equal(run(slot, 'object encoding k'), '"raw"');
  assert.equal(run(slot, 'copy k other'), ':1');
  assert.equal(run(slot, 'rename other k2'), '+OK');
  assert.equal(run(slot, 'memory usage k2'), `:${56 + 2 + 32 + 4 * WIDTH * DEPTH}`);
  assert.equal(run(slot, 'get k'), '-WRONGTYPE Operation against a key holding the wrong kind of value');
  assert.equal(
    run(slot, 'xadd k * a b'),
    '-WRONGTYPE Operation against a key holding the wrong kind of value',
  );
  assert.equal(run(slot, 'dump k2'), show({ kind: 'bulk', bytes: payload }));
});

test('a value that Redis would not load is rejected and creates no key', () => {
  const slot = new FakeSlot(1000);
  const ids = [
    ['another module', 0x41],
    ['a later encoding', 1],
  ] as const;
  for (const [reason, change] of ids) {
    const { value } = decodeDumpPayload(sketch(...VALID_HEADER, stringElement(counters())))!;
    const other = Buffer.from(value);
    // The last byte of the module ID, after the type byte and the 64-bit length marker.
    other[9]! += change;
    assert.equal(restored(encodeDumpPayload([other]), slot), '-ERR Bad data format', reason);
  }
  const bytes = counters();
  const broken: readonly (readonly ModuleElement[])[] = [
    [],
    VALID_HEADER,
    [...VALID_HEADER, stringElement(bytes.subarray(1))],
    [...VALID_HEADER, stringElement(bytes), integerElement(1)],
    [integerElement(0), integerElement(0), integerElement(0), stringElement(Buffer.alloc(0))],
    [integerElement(2n ** 63n), integerElement(2), integerElement(0), stringElement(bytes)],
    [{ kind: 'double', value: WIDTH }, ...VALID_HEADER.slice(1), stringElement(bytes)],
  ];
  for (const elements of broken) assert.equal(restored(sketch(...elements), slot), '-ERR Bad data format');
  assert.equal(run(slot, 'exists k'), ':0');
});

test('a module value in an RDB file is read with any chunking', async () => {
  const { value } = decodeDumpPayload(sketch(...VALID_HEADER, stringElement(counters())))!;
  async function* items(): AsyncGenerator<Buffer> {
    yield encodeFileHeader({});
    yield* encodeKey(Buffer.from('sketch'), 5000, value);
    yield* encodeKey(Buffer.from('text'), undefined, Buffer.from([0, 1, 65]));
  }
  const chunks: Buffer[] = [];
  for await (const chunk of withRdbTrailer(items())) chunks.push(chunk);
  const file = Buffer.concat(chunks);
  for (const chunkBytes of [1, 7, 999, file.length]) {
    const reader = new RdbReader();
    const found: RdbItem[] = [];
    for (let at = 0; at < file.length; at += chunkBytes) {
      reader.feed(file.subarray(at, at + chunkBytes));
      for (let item = reader.next(); item !== undefined; item = reader.next()) found.push(item);
    }
    assert.deepEqual(found[0], { kind: 'key', key: Buffer.from('sketch'), expireAtMs: 5000 });
    const elements = found.flatMap((item) =>
      item.kind === 'part' && item.part.kind === 'module' ? item.part.elements : [],
    );
    assert.deepEqual(elements, [...VALID_HEADER, stringElement(counters())]);
    assert.deepEqual(
      found
        .filter(({ kind }) => kind === 'key' || kind === 'end')
        .map((item) => ('key' in item ? String(item.key) : item.kind)),
      ['sketch', 'text', 'end'],
    );
  }
});

test('an import sends the value as one command, and rejects it if it is too large for the target', async () => {
  const { value } = decodeDumpPayload(sketch(...VALID_HEADER, stringElement(counters())))!;
  async function* items(): AsyncGenerator<Buffer> {
    yield encodeFileHeader({});
    yield* encodeKey(Buffer.from('sketch'), 5000, value);
  }
  const reader = new RdbReader();
  for await (const chunk of withRdbTrailer(items())) reader.feed(chunk);
  const commands = new ValueCommands(false);
  const slot = new FakeSlot(1000);
  const check = (argBytesMax: number) =>
    new FileCheck({ tableOf: () => 'shop', skipsModules: false, argBytesMax });
  const [strict, wide] = [check(1000), check(100_000)];
  for (let item = reader.next(); item !== undefined; item = reader.next()) {
    for (const one of [strict, wide]) one.checkItem(item);
    const argvs =
      item.kind === 'key'
        ? commands.begin(item.key, item.expireAtMs)
        : item.kind === 'part'
          ? commands.add(item.part)
          : item.kind === 'valueEnd'
            ? commands.end()
            : [];
    for (const argv of argvs) assert.equal(execute(slot, argv.map(argToBuffer)).kind === 'error', false);
  }
  assert.throws(
    () => strict.throwIfFailed('dump.rdb'),
    /key "sketch" contains an element larger than the target's limit of 1000 bytes/,
  );
  wide.throwIfFailed('dump.rdb');
  assert.equal(run(slot, 'cms.info sketch'), '{+width: :1000, +depth: :3, +count: :1152921504606846976}');
  assert.equal(run(slot, 'pttl sketch'), ':4000');
});

test('a large filter is imported in chunks, bit for bit', () => {
  const slot = new InMemorySlot(1000);
  const mustExecute = (argv: readonly Buffer[]): Reply => {
    const reply = slot.execute(argv);
    assert.notEqual(reply.kind, 'error', `${argv[0]}: ${show(reply)}`);
    return reply;
  };
  mustExecute(splitArgs('bf.reserve bf 0.01 15000000'));
  mustExecute(splitArgs('cf.reserve cf 20000000'));
  for (const key of ['bf', 'cf']) {
    for (let i = 0; i < 200; i++) mustExecute(splitArgs(`${key}.add ${key} ${i}`));
    const dumped = mustExecute(splitArgs(`dump ${key}`));
    assert.ok(dumped.kind === 'bulk');
    const commands = new ValueCommands(false);
    const argvs = [...commands.begin(Buffer.from(`new-${key}`), undefined)];
    const next = readValue(new Input(decodeDumpPayload(dumped.bytes)!.value));
    for (let part = next(); part !== undefined; part = next()) argvs.push(...commands.add(part));
    argvs.push(...commands.end());
    assert.equal(argvs[0]![0], `${key.toUpperCase()}.LOADCHUNK`);
    for (const argv of argvs) mustExecute(argv.map(argToBuffer));
    const copied = mustExecute(splitArgs(`dump new-${key}`));
    assert.ok(copied.kind === 'bulk' && copied.bytes.equals(dumped.bytes), key);
  }
});
