/**
 * Tests recovery of large segments, which are read concurrently and scanned in chunks. Neither may affect the
 * result.
 */
import assert from 'node:assert/strict';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import type { Files } from '../../src/storage/files.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { withDirectory } from '../../testkit/directories.js';
import { append, descriptor, entry, open } from './log-model.js';

const MEBIBYTE = 1024 * 1024;

const withLog = (work: (files: Files, root: string) => Promise<void>) =>
  withDirectory((root) => work(nodeFiles(root), root));

/** Returns an entry with distinctive content, so that the test notices if two segments share a buffer. */
const large = (index: number): BinlogEntry =>
  entry(index, 1, String.fromCharCode(96 + index).repeat(MEBIBYTE));

/** Writes segments of 9, 6 and 11 MiB and an active segment, with entries of two replicas. */
async function write(files: Files): Promise<void> {
  const changed = { segmentBytes: 5 * MEBIBYTE, binlogBytesMax: 1e9 };
  const { binlog } = await open(files, undefined, changed);
  await binlog.append([descriptor(1), descriptor(2)]);
  await binlog.append(Array.from({ length: 9 }, (_, i) => append(1, [large(i + 1)])));
  await binlog.append(Array.from({ length: 6 }, (_, i) => append(2, [large(i + 1)])));
  await binlog.append(Array.from({ length: 11 }, (_, i) => append(1, [large(i + 10)])));
  await binlog.append([append(2, [large(7)])]);
  await binlog.close();
}

/** Opens the binlog, and counts how often recovery yields to the event loop. */
async function openCountingYields(files: Files) {
  let yields = 0;
  const yieldToEventLoop = (): Promise<void> => {
    yields++;
    return new Promise((resolve) => setImmediate(resolve));
  };
  return { ...(await open(files, undefined, { yieldToEventLoop })), yields: () => yields };
}

test('recovers all entries from segments of different sizes', () =>
  withLog(async (files) => {
    await write(files);
    const { replicas, yields, binlog } = await openCountingYields(files);
    assert.deepEqual(
      replicas.get(1)!.entries,
      Array.from({ length: 20 }, (_, i) => large(i + 1)),
    );
    assert.deepEqual(
      replicas.get(2)!.entries,
      Array.from({ length: 7 }, (_, i) => large(i + 1)),
    );
    assert.ok(yields() > 4, `recovery yielded ${yields()} times`);
    await binlog.close();
  }));

test('finds corruption and a torn tail beyond the first chunk', () =>
  withLog(async (files, root) => {
    await write(files);
    const first = join(root, 'binlog/00000001.seg');
    const bytes = await readFile(first);
    bytes[7 * MEBIBYTE]! ^= 1;
    await writeFile(first, bytes);
    const last = join(root, 'binlog/00000004.seg');
    await truncate(last, MEBIBYTE / 2);
    const { corruption, tornBytes, replicas, binlog } = await openCountingYields(files);
    assert.equal(corruption.length, 1);
    assert.match(
      corruption[0]!,
      /00000001\.seg at offset 6\d{6}: the binlog is corrupt; a frame that belongs to replica 1 is unreadable/,
    );
    assert.ok(tornBytes > MEBIBYTE / 3);
    assert.match(replicas.get(1)!.corruptionReason!, /00000001\.seg/);
    assert.deepEqual(
      replicas.get(2)!.entries,
      Array.from({ length: 6 }, (_, i) => large(i + 1)),
    );
    await binlog.close();
  }));
