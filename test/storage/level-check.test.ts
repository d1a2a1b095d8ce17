/**
 * LevelDB's folder, damaged in every way that a disk knows, one test a line: found before it opens, and named. The folder that they
 * begin with has two tables, a log of many batches and one of a few, as a process leaves it that was killed.
 */
import assert from 'node:assert/strict';
import { cp, readFile, rm, truncate, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isCorruption } from '../../src/storage/corruption.js';
import { openChecksumEngine } from '../../src/storage/engine/checksum-engine.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { openEngineDirectory, quarantineEngine } from '../../src/storage/engine/engine-directory.js';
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
import { temporaryDirectory } from '../../testkit/directories.js';

let root: string;
let whole: string;
let copies = 0;

before(async () => {
  root = temporaryDirectory();
  whole = join(root, 'whole');
  const directory = join(root, 'running');
  // A small memory table, so that tables come to be; copied while it runs, as a kill would leave it.
  const engine = await openLevelEngine(directory, { writeBufferBytes: 64 * 1024 });
  for (let batch = 0; batch < 60; batch++) await engine.write(rows(batch, 40), { sync: true });
  for (let batch = 60; batch < 75; batch++) await engine.write(rows(batch, 4), { sync: true });
  await settled(directory);
  await cp(directory, whole, { recursive: true });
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

/** LevelDB works on its tables in a thread of its own: until nothing changes any more. */
async function settled(directory: string): Promise<void> {
  for (let before = ''; ; ) {
    const now = (await listFileNames(directory)).join();
    if (now === before) return;
    before = now;
    await new Promise((resolve) => setTimeout(resolve, 300));
  }
}

async function copy(): Promise<string> {
  const directory = join(root, `copy-${++copies}`);
  await cp(whole, directory, { recursive: true });
  return directory;
}

/** The last file of a kind: the log or the manifest in use, or a table. */
async function fileOf(directory: string, kind: RegExp): Promise<string> {
  const name = (await listFileNames(directory)).findLast((each) => kind.test(each));
  assert.ok(name !== undefined, `no ${kind}`);
  return join(directory, name);
}

async function change(file: string, edit: (bytes: Buffer) => Buffer | undefined): Promise<void> {
  const bytes = await readFile(file);
  await writeFile(file, edit(bytes) ?? bytes);
}

async function assertFound(directory: string, message: RegExp): Promise<void> {
  await assert.rejects(
    checkLevelDirectory(directory, { tables: true }),
    (reason) => isCorruption(reason) && message.test(reason.message),
  );
  await assert.rejects(openEngineDirectory(directory), isCorruption);
}

const LOG = /\.log$/;
const TABLE = /\.ldb$/;
const MANIFEST = /^MANIFEST/;

const flipAt = (share: number) => (bytes: Buffer) => {
  bytes[Math.floor(bytes.length * share)]! ^= 0x10;
  return undefined;
};
const zeroPage = (bytes: Buffer): Buffer => bytes.fill(0, 0, Math.min(4096, Math.floor(bytes.length / 2)));

test('a whole folder is whole, opens, and holds all; as does one that does not exist yet', async () => {
  const directory = await copy();
  await checkLevelDirectory(directory, { tables: true });
  assert.ok(filterTableFiles(await listFileNames(directory)).length >= 2);
  const { engine, unchecked } = await openEngineDirectory(directory);
  assert.deepEqual(unchecked, []);
  assert.ok((await engine.get(Buffer.from('key 0 0'))) !== undefined);
  assert.ok((await engine.get(Buffer.from('key 74 3'))) !== undefined);
  await engine.close();
  await checkLevelDirectory(directory, { tables: true });
  await checkLevelDirectory(join(root, 'nowhere'), { tables: true });
});

test('what a crash left of a compaction is no damage: a table without its end that no manifest names', async () => {
  const directory = await copy();
  const table = await readFile(await fileOf(directory, TABLE));
  await writeFile(join(directory, '099999.ldb'), table.subarray(0, table.length / 2));
  const inUse = await checkLevelDirectory(directory, { tables: true });
  assert.deepEqual(inUse.toSorted(), filterTableFiles(await listFileNames(directory)).slice(0, -1));
  const { engine } = await openEngineDirectory(directory);
  assert.ok((await engine.get(Buffer.from('key 74 3'))) !== undefined);
  await engine.close();
});

const MATRIX: readonly (readonly [
  what: string,
  kind: RegExp,
  edit: (bytes: Buffer) => Buffer | undefined,
  message: RegExp,
])[] = [
  ['a bit flipped in the log', LOG, flipAt(0.3), /\.log at offset \d+: a record is corrupt or missing/],
  ['a zeroed page in the log', LOG, zeroPage, /\.log at offset 0: a record is corrupt or missing/],
  [
    'a bit flipped at the start of a table',
    TABLE,
    flipAt(0.01),
    /\.ldb: checksum mismatch in the block at offset \d+/,
  ],
  [
    'a bit flipped in the middle of a table',
    TABLE,
    flipAt(0.5),
    /\.ldb: checksum mismatch in the block at offset \d+/,
  ],
  ['a bit flipped at the end of a table', TABLE, flipAt(0.9999), /\.ldb: table file has no valid footer/],
  ['a zeroed page in a table', TABLE, zeroPage, /\.ldb: checksum mismatch in the block at offset \d+/],
  [
    'a bit flipped in the manifest',
    MANIFEST,
    flipAt(0.2),
    /MANIFEST-\d+ at offset \d+: a record is corrupt or missing/,
  ],
  [
    'a zeroed page in the manifest',
    MANIFEST,
    zeroPage,
    /MANIFEST-\d+ (at offset \d+: a record is corrupt or missing|contains no records)/,
  ],
  ['a bit flipped in CURRENT', /^CURRENT$/, flipAt(0.5), /CURRENT names no manifest|MANIFEST-\S+ is missing/],
];

for (const [what, kind, edit, message] of MATRIX) {
  test(what, async () => {
    const directory = await copy();
    await change(await fileOf(directory, kind), (bytes) => edit(bytes) ?? undefined);
    await assertFound(directory, message);
  });
}

test('any changed byte of a table is found, wherever it lies: in rows, their index or the filter', async () => {
  const bytes = await readFile(await fileOf(whole, TABLE));
  checkTable(bytes);
  for (let at = 0; at < bytes.length - FOOTER_BYTES; at += 29) {
    const changed = Buffer.from(bytes);
    changed[at]! ^= 1 << (at % 8);
    assert.throws(() => checkTable(changed), isCorruption, `at ${at} of ${bytes.length}`);
  }
});

const PIECE_HEADER_BYTES = 7;

/** A log of one small record, one of several blocks, and a small one. */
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

test('a write that a power cut has torn is no damage, whichever of its pages are there; with another one behind it, it is', async () => {
  const { directory, log } = await logWithLargeRecord();
  const bytes = await readFile(log);
  const torn = (page: number): Buffer => Buffer.from(bytes).fill(0, page * 4096, (page + 1) * 4096);
  const endOfLarge = bytes.lastIndexOf(scanLevelLog(bytes).records.at(-1)!) - PIECE_HEADER_BYTES;
  for (let page = 1; page < 40; page++) {
    await writeFile(log, torn(page));
    await assert.rejects(
      checkLevelDirectory(directory, { tables: false }),
      /\.log at offset \d+: a record is corrupt or missing/,
    );
    await writeFile(log, torn(page).subarray(0, endOfLarge));
    await checkLevelDirectory(directory, { tables: false });
  }
  const { engine } = await openEngineDirectory(directory);
  assert.ok((await engine.get(Buffer.from('first'))) !== undefined);
  assert.equal(await engine.get(Buffer.from('large')), undefined);
  await engine.close();
});

test('a truncated table', async () => {
  const directory = await copy();
  await truncate(await fileOf(directory, TABLE), 1000);
  await assertFound(directory, /\.ldb has 1000 bytes, expected \d+/);
});

test('a manifest that lost its last word', async () => {
  const directory = await copy();
  await change(await fileOf(directory, MANIFEST), (bytes) => bytes.subarray(0, bytes.length - 3));
  await assertFound(directory, /is missing/);
});

test('a truncated log is a torn one: the engine is what it was some batches ago, whole', async () => {
  const directory = await copy();
  const log = await fileOf(directory, LOG);
  await change(log, (bytes) => bytes.subarray(0, Math.floor(bytes.length / 2)));
  const { engine } = await openEngineDirectory(directory);
  const there: boolean[] = [];
  for (let batch = 0; batch < 75; batch++)
    there.push((await engine.get(Buffer.from(`key ${batch} 3`))) !== undefined);
  assert.ok(there.indexOf(false) > 0);
  assert.equal(there.lastIndexOf(true), there.indexOf(false) - 1, 'a beginning, and nothing after it');
  await engine.close();
});

for (const [what, kind] of [
  ['the log', LOG],
  ['a table', TABLE],
  ['the manifest', MANIFEST],
  ['CURRENT', /^CURRENT$/],
] as const) {
  test(`${what} is missing`, async () => {
    const directory = await copy();
    await unlink(await fileOf(directory, kind));
    await assertFound(directory, /is missing/);
  });
}

test('a log that is missing between two shows in the numbers of the writes', async () => {
  const directory = await copy();
  const log = await fileOf(directory, LOG);
  const bytes = await readFile(log);
  // A later log whose writes go on where these end, as if this one had gone to a table that the manifest does not know.
  const later = join(directory, '999999.log');
  await writeFile(later, bytes);
  await assert.rejects(
    checkLevelDirectory(directory, { tables: false }),
    /expected sequence number \d+, found \d+/,
  );
});

test('any single changed bit of manifest and log is found, or is in the last record', async () => {
  for (const kind of [MANIFEST, LOG]) {
    const file = await fileOf(whole, kind);
    const bytes = await readFile(file);
    const directory = await copy();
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

test('what is put aside is kept, the newest alone, and a fresh engine takes its place', async () => {
  const directory = join(root, 'home', 'engine');
  for (const round of [1, 2, 3]) {
    const engine = await openChecksumEngine(await openLevelEngine(directory));
    await engine.write([{ kind: 'put', key: Buffer.from([0, 0, 0, 1]), value: Buffer.from(`${round}`) }], {
      sync: true,
    });
    await engine.close();
    assert.equal(await quarantineEngine(directory), `${directory}.damaged-${round}`);
    assert.deepEqual(await listFileNames(join(root, 'home')), [`engine.damaged-${round}`]);
  }
});
