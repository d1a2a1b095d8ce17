/**
 * Tests value checksums: a corrupt row fails only the reads of that row, and directories in other format
 * versions are rejected.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c } from '@node-rs/crc32';
import { isCorruption } from '../../src/storage/corruption.js';
import { openChecksumEngine } from '../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineWrite } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';

const key = (text: string): Buffer => Buffer.from(`\x00\x00\x00\x07${text}`, 'latin1');
const put = (text: string, value: string): EngineWrite => ({
  kind: 'put',
  key: key(text),
  value: Buffer.from(value),
});
const synced = { sync: true };

async function withRows(): Promise<{ readonly raw: MemoryEngine; readonly engine: Engine }> {
  const raw = new MemoryEngine();
  const engine = await openChecksumEngine(raw);
  await engine.write([put('a', 'first'), put('b', ''), put('c', 'third')], synced);
  return { raw, engine };
}

async function countRows(engine: Engine, keysOnly: boolean): Promise<number> {
  const range = { from: key(''), to: key('z') };
  return (await readAllRows(engine, keysOnly ? { ...range, keysOnly: true } : range)).length;
}

test('the checksum is CRC32C for values of any length', async () => {
  const raw = new MemoryEngine();
  const engine = await openChecksumEngine(raw);
  const checksumOf = async (value: Buffer): Promise<number> => {
    await engine.write([{ kind: 'put', key: key('a'), value }], synced);
    return (await raw.get(key('a')))!.readUInt32BE(value.length);
  };
  const seed = await checksumOf(Buffer.alloc(0));
  for (let length = 1; length < 100; length++) {
    const value = Buffer.from(Array.from({ length }, (_, at) => 37 * at + 91 * length));
    assert.equal(await checksumOf(value), crc32c(value, seed), `${length} bytes`);
  }
});

test('get, getMany and iterators detect a flipped bit in a value, and keys-only scans still work', async () => {
  const { raw, engine } = await withRows();
  for (const name of ['a', 'b']) {
    const stored = (await raw.get(key(name)))!;
    for (let at = 0; at < stored.length; at++) {
      const changed = Buffer.from(stored);
      changed[at]! ^= 1 << (at % 8);
      await raw.write([{ kind: 'put', key: key(name), value: changed }], synced);
      await assert.rejects(engine.get(key(name)), isCorruption);
      await assert.rejects(engine.getMany([key('c'), key(name)]), isCorruption);
      await assert.rejects(countRows(engine, false), isCorruption);
      assert.equal(await countRows(engine, true), 3);
      assert.equal((await engine.get(key('c')))?.toString(), 'third', 'other rows are unaffected');
    }
    await raw.write([{ kind: 'put', key: key(name), value: stored }], synced);
  }
  assert.equal(await countRows(engine, false), 3);
});

test('detects a value that is truncated, zeroed or stored under another key', async () => {
  const { raw, engine } = await withRows();
  const stored = (await raw.get(key('a')))!;
  for (const value of [
    stored.subarray(0, 3),
    stored.subarray(0, -1),
    Buffer.alloc(0),
    Buffer.alloc(stored.length),
  ]) {
    await raw.write([{ kind: 'put', key: key('a'), value }], synced);
    await assert.rejects(engine.get(key('a')), isCorruption);
  }
  await raw.write([{ kind: 'put', key: key('d'), value: stored }], synced);
  await assert.rejects(engine.get(key('d')), isCorruption);
});

test('rejects an engine with a newer format version or without a version', async () => {
  const { raw } = await withRows();
  await (await openChecksumEngine(raw)).write([], synced);
  const version = Buffer.from([0, 0, 0, 0, 0xff, 0, 0, 0, 0]);
  const engine = await openChecksumEngine(raw);
  await engine.write([{ kind: 'put', key: version, value: Buffer.from([0, 0, 0, 9]) }], synced);
  await assert.rejects(
    openChecksumEngine(raw),
    /format 9, written by a newer version.*supports only formats 2 to 5/,
  );
  const old = new MemoryEngine();
  await old.write([put('a', 'unsealed')], synced);
  await assert.rejects(
    openChecksumEngine(old),
    /format 1, written by an older version.*supports only formats 2 to 5/,
  );
});
