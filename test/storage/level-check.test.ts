/**
 * Tests that each kind of corruption in a LevelDB directory is detected and named before the database opens.
 * The tests start from the directory of a killed process, which has at least two tables and a write-ahead
 * log.
 */

import assert from 'node:assert/strict';
import { cp, readFile, rm, truncate, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import { isCorruption } from '../../src/storage/corruption.js';
import { openChecksumEngine } from '../../src/storage/engine/checksum-engine.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import {
  deleteQuarantinedEngines,
  openEngineDirectory,
  quarantineEngine,
} from '../../src/storage/engine/engine-directory.js';
import {
  checkLevelDirectory,
  filterTableFiles,
  listFileNames,
} from '../../src/storage/engine/level-check.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import {
  checkTable,
  FOOTER_BYTES,
  LOG_BLOCK_BYTES,
  scanLevelLog,
} from '../../src/storage/engine/level-format.js';
import { TableScrub } from '../../src/storage/engine/level-scrub.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { filesIn, flipByte } from '../cluster/bit-flips.js';

let root: string;
let intactDirectory: string;
let copies = 0;

before(async () => {
  root = temporaryDirectory();
  intactDirectory = join(root, 'whole');
  const directory = join(root, 'running');
  // Use a small memtable so that tables are written. Copy the directory while the engine is open, to simulate
  // a kill.
  const engine = await openLevelEngine(directory, { writeBufferBytes: 64 * 1024 });
  for (let batch = 0; batch < 60; batch++) await engine.write(rows(batch, 40), { sync: true });
  for (let batch = 60; batch < 75; batch++) await engine.write(rows(batch, 4), { sync: true });
  await waitForCompactions(directory);
  await cp(directory, intactDirectory, { recursive: true });
  await engine.close();
});

after(() => rm(root, { recursive: true, force: true }));

function rows(batch: number, count: number): EngineWrite[] {
  return Array.from({ length: count }, (_, i) => ({
    kind: 'put',
    key: Buffer.from(`key ${batch} ${i}`),
    value: Buffer.alloc(100, `${batch}.${i} `),
  }));
}

/** Waits until LevelDB's background thread stops changing the files. */
async function waitForCompactions(directory: string): Promise<void> {
  for (let before = ''; ;) {
    const now = (await listFileNames(directory)).join();
    if (now === before) return;
    before = now;
    await new Promise((resolve) => setTimeout(resolve, 300));
  }
}

async function copyIntactDirectory(): Promise<string> {
  const directory = join(root, `copy-${++copies}`);
  await cp(intactDirectory, directory, { recursive: true });
  return directory;
}

/** Returns the last file of a kind: the current log, the current manifest or a table. */
async function fileOf(directory: string, kind: RegExp): Promise<string> {
  const name = (await listFileNames(directory)).findLast((each) => kind.test(each));
  assert.ok(name !== undefined, `no ${kind}`);
  return join(directory, name);
}

async function change(file: string, edit: (bytes: Buffer) => Buffer | undefined): Promise<void> {
  const bytes = await readFile(file);
  await writeFile(file, edit(bytes) ?? bytes);
}

async function assertCorrupt(directory: string, message: RegExp): Promise<void> {
  await assert.rejects(
    checkLevelDirectory(directory, { tables: true }),
    (reason) => isCorruption(reason) && message.test(reason.message),
  );
  await assert.rejects(openEngineDirectory(directory), isCorruption);
}

const LOG = /\.log$/;
const TABLE = /\.ldb$/;
const MANIFEST = /^MANIFEST/;

const flipAt = (fraction: number) => (bytes: Buffer) => {
  bytes[Math.floor(bytes.length * fraction)]! ^= 0x10;
  return undefined;
};
const zeroPage = (bytes: Buffer): Buffer => bytes.fill(0, 0, Math.min(4096, Math.floor(bytes.length / 2)));

test('an intact directory passes the check and opens with all data, and a missing directory passes too', async () => {
  const directory = await copyIntactDirectory();
  await checkLevelDirectory(directory, { tables: true });
  assert.ok(filterTableFiles(await listFileNames(directory)).length >= 2);
  const engine = await openEngineDirectory(directory);
  assert.equal(await engine.reclaimSpace!('worthwhile'), false, 'no table is left to verify');
  assert.ok((await engine.get(Buffer.from('key 0 0'))) !== undefined);
  assert.ok((await engine.get(Buffer.from('key 74 3'))) !== undefined);
  await engine.close();
  await checkLevelDirectory(directory, { tables: true });
  await checkLevelDirectory(join(root, 'nowhere'), { tables: true });
});

test('a partial table that no manifest lists is not corruption', async () => {
  const directory = await copyIntactDirectory();
  const table = await readFile(await fileOf(directory, TABLE));
  await writeFile(join(directory, '099999.ldb'), table.subarray(0, table.length / 2));
  const inUse = await checkLevelDirectory(directory, { tables: true });
  assert.deepEqual(inUse.toSorted(), filterTableFiles(await listFileNames(directory)).slice(0, -1));
  const engine = await openEngineDirectory(directory);
  assert.ok((await engine.get(Buffer.from('key 74 3'))) !== undefined);
  await engine.close();
});

const MATRIX: readonly (readonly [
  what: string,
  kind: RegExp,
  edit: (bytes: Buffer) => Buffer | undefined,
  message: RegExp,
])[] = [
  [
    'detects a flipped bit in the log',
    LOG,
    flipAt(0.3),
    /\.log at offset \d+: a record is corrupt or missing/,
  ],
  ['detects a zeroed page in the log', LOG, zeroPage, /\.log at offset 0: a record is corrupt or missing/],
  [
    'detects a flipped bit at the start of a table',
    TABLE,
    flipAt(0.01),
    /\.ldb: checksum mismatch in the block at offset \d+/,
  ],
  [
    'detects a flipped bit in the middle of a table',
    TABLE,
    flipAt(0.5),
    /\.ldb: checksum mismatch in the block at offset \d+/,
  ],
  [
    'detects a flipped bit at the end of a table',
    TABLE,
    flipAt(0.9999),
    /\.ldb: table file has no valid footer/,
  ],
  [
    'detects a zeroed page in a table',
    TABLE,
    zeroPage,
    /\.ldb: checksum mismatch in the block at offset \d+/,
  ],
  [
    'detects a flipped bit in the manifest',
    MANIFEST,
    flipAt(0.2),
    /MANIFEST-\d+ at offset \d+: a record is corrupt or missing/,
  ],
  [
    'detects a zeroed page in the manifest',
    MANIFEST,
    zeroPage,
    /MANIFEST-\d+ (at offset \d+: a record is corrupt or missing|contains no records)/,
  ],
  [
    'detects a flipped bit in CURRENT',
    /^CURRENT$/,
    flipAt(0.5),
    /CURRENT does not contain a valid MANIFEST name|MANIFEST-\S+ is missing/,
  ],
];

for (const [what, kind, edit, message] of MATRIX) {
  test(what, async () => {
    const directory = await copyIntactDirectory();
    await change(await fileOf(directory, kind), (bytes) => edit(bytes) ?? undefined);
    await assertCorrupt(directory, message);
  });
}

test('detects a changed byte in the data, index or filter blocks of a table', async () => {
  const bytes = await readFile(await fileOf(intactDirectory, TABLE));
  checkTable(bytes);
  for (let at = 0; at < bytes.length - FOOTER_BYTES; at += 29) {
    const changed = Buffer.from(bytes);
    changed[at]! ^= 1 << (at % 8);
    assert.throws(() => checkTable(changed), isCorruption, `at ${at} of ${bytes.length}`);
  }
});

const FRAGMENT_HEADER_BYTES = 7;

/** Creates a log with a small record, a record of several blocks, and another small record. */
async function logWithLargeRecord(): Promise<{ readonly directory: string; readonly log: string }> {
  const running = join(root, `running-${++copies}`);
  const engine = await openLevelEngine(running);
  const put = (key: string, bytes: number): EngineWrite => {
    return { kind: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes, key) };
  };
  await engine.write([put('first', 10)], { sync: true });
  await engine.write([put('large', 5 * LOG_BLOCK_BYTES)], { sync: true });
  await engine.write([put('last', 10)], { sync: true });
  const directory = `${running}-killed`;
  await cp(running, directory, { recursive: true });
  await engine.close();
  return { directory, log: await fileOf(directory, LOG) };
}

test('a torn write is corruption only if another write follows it', async () => {
  const { directory, log } = await logWithLargeRecord();
  const bytes = await readFile(log);
  const torn = (page: number): Buffer => Buffer.from(bytes).fill(0, page * 4096, (page + 1) * 4096);
  const endOfLarge = bytes.lastIndexOf(scanLevelLog(bytes).records.at(-1)!) - FRAGMENT_HEADER_BYTES;
  for (let page = 1; page < 40; page++) {
    await writeFile(log, torn(page));
    await assert.rejects(
      checkLevelDirectory(directory, { tables: false }),
      /\.log at offset \d+: a record is corrupt or missing/,
    );
    await writeFile(log, torn(page).subarray(0, endOfLarge));
    await checkLevelDirectory(directory, { tables: false });
  }
  const engine = await openEngineDirectory(directory);
  assert.ok((await engine.get(Buffer.from('first'))) !== undefined);
  assert.equal(await engine.get(Buffer.from('large')), undefined);
  await engine.close();
});

test('detects a truncated table', async () => {
  const directory = await copyIntactDirectory();
  await truncate(await fileOf(directory, TABLE), 1000);
  await assertCorrupt(directory, /\.ldb has 1000 bytes, expected \d+/);
});

test('detects a manifest whose last record is truncated', async () => {
  const directory = await copyIntactDirectory();
  await change(await fileOf(directory, MANIFEST), (bytes) => bytes.subarray(0, bytes.length - 3));
  await assertCorrupt(directory, /is missing/);
});

test('a truncated log is treated as torn, and the engine recovers an earlier consistent state', async () => {
  const directory = await copyIntactDirectory();
  const log = await fileOf(directory, LOG);
  await change(log, (bytes) => bytes.subarray(0, Math.floor(bytes.length / 2)));
  const engine = await openEngineDirectory(directory);
  const present: boolean[] = [];
  for (let batch = 0; batch < 75; batch++)
    present.push((await engine.get(Buffer.from(`key ${batch} 3`))) !== undefined);
  assert.ok(present.indexOf(false) > 0);
  assert.equal(present.lastIndexOf(true), present.indexOf(false) - 1, 'a prefix of the batches survives');
  await engine.close();
});

for (const [what, kind] of [
  ['the log', LOG],
  ['a table', TABLE],
  ['the manifest', MANIFEST],
  ['CURRENT', /^CURRENT$/],
] as const) {
  test(`detects that ${what} is missing`, async () => {
    const directory = await copyIntactDirectory();
    await unlink(await fileOf(directory, kind));
    await assertCorrupt(directory, /is missing/);
  });
}

test('detects a missing log from a break in the sequence numbers', async () => {
  const directory = await copyIntactDirectory();
  const log = await fileOf(directory, LOG);
  const bytes = await readFile(log);
  // Add a later log with the same writes, so that its sequence numbers do not continue those of the first.
  const later = join(directory, '999999.log');
  await writeFile(later, bytes);
  await assert.rejects(
    checkLevelDirectory(directory, { tables: false }),
    /expected sequence number \d+, found \d+/,
  );
});

test('any flipped bit in the manifest or log is detected, unless it is in the last record', async () => {
  for (const kind of [MANIFEST, LOG]) {
    const file = await fileOf(intactDirectory, kind);
    const bytes = await readFile(file);
    const directory = await copyIntactDirectory();
    const target = await fileOf(directory, kind);
    const step = Math.max(1, Math.floor(bytes.length / 150));
    for (let at = 0; at < bytes.length; at += step) {
      const changed = Buffer.from(bytes);
      changed[at]! ^= 1 << (at % 8);
      await writeFile(target, changed);
      const found = await checkLevelDirectory(directory, { tables: false }).then(
        () => false,
        (reason) => isCorruption(reason),
      );
      assert.ok(found || at > bytes.length * 0.6, `${file} at ${at} of ${bytes.length}`);
    }
  }
});

test('quarantined engines are kept until they are deleted, and a new engine can be created in their place', async () => {
  const directory = join(root, 'home', 'engine');
  for (const round of [1, 2, 3]) {
    const engine = await openChecksumEngine(await openLevelEngine(directory));
    await engine.write([{ kind: 'put', key: Buffer.from([0, 0, 0, 1]), value: Buffer.from(`${round}`) }], {
      sync: true,
    });
    await engine.close();
    assert.equal(await quarantineEngine(directory), `${directory}.damaged-${round}`);
    assert.equal((await listFileNames(join(root, 'home'))).length, round);
  }
  assert.equal(await deleteQuarantinedEngines(directory), 3);
  assert.deepEqual(await listFileNames(join(root, 'home')), []);
});

for (const scope of ['all', 'worthwhile', 'deleted'] as const)
  test(`a bit that flips in an open table is found before a compaction can hide it (${scope})`, async (t) => {
    const directory = temporaryDirectory(t);
    const writer = await openLevelEngine(directory);
    await writer.write(rows(0, 400), { sync: true });
    await writer.close();
    const engine = await openLevelEngine(directory, { hasUncheckedTables: scope !== 'all' });
    flipByte(filesIn(directory, /\.ldb$/)[0]!, 10);
    await assert.rejects(engine.reclaimSpace!(scope), /\.ldb: .*checksum/);
    await engine.close();
  });

test('the scrub rests between its passes, and verifies the tables that were written since', async (t) => {
  const database = new ClassicLevel(temporaryDirectory(t));
  await database.put('a\n 99:', 'value');
  let nowMs = 0;
  const scrub = new TableScrub(database, true, () => nowMs);
  const stepAfter = (delayMs: number): Promise<boolean> => {
    nowMs += delayMs;
    scrub.startIfDue();
    return scrub.step();
  };
  await database.compactRange('a', 'z');
  assert.deepEqual(
    [await stepAfter(1000), await stepAfter(60_000), await stepAfter(1000)],
    [false, true, false],
  );
  flipByte(filesIn(database.location, /\.ldb$/)[0]!, 3);
  await assert.rejects(stepAfter(60_000), isCorruption);
  await database.close();
});
