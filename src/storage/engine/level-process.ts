/**
 * Process-wide tuning of LevelDB: disables memory-mapped table files, and lowers the priority of the
 * compaction thread. classic-level has no option for either, so a node achieves both with small dummy
 * databases, in a temporary directory next to the engine's.
 *
 * LevelDB memory-maps the first 1,000 table files that a process opens, and reads the others with system
 * calls (`MaxMmaps` in `env_posix.cc`). A read error on a mapped table kills the process, and its pages count as
 * process memory. The workaround is to exhaust the limit with single-key dummy tables.
 *
 * One background thread runs the compactions of all databases in the process. Competing with that thread, the
 * event loop would spend much of its time waiting for a core, so the thread runs at nice 10.
 * The lowest priority would be worse: the thread sometimes holds LevelDB's mutex, and if it is starved of CPU,
 * the event loop blocks when it reads a recent row. If compaction falls behind, checkpoints and eventually
 * client writes stall, which frees a core for it.
 */
import { writeFileSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { plural } from '../../util/plural.js';
import { encodeLevelDatabase } from './level-encoder.js';
import { yieldToEventLoop } from './level-engine.js';

/** Slightly more than the number of table files that LevelDB memory-maps. */
const DUMMY_TABLE_COUNT = 1010;
/** LevelDB's minimum memtable size. A single larger value fills the memtable. */
const WRITE_BUFFER_BYTES = 64 * 1024;
const LOW_PRIORITY = 10;
/** Number of files written between two yields to the event loop, which takes about 2 ms. */
const FILES_PER_YIELD = 50;

type Database = ClassicLevel<Buffer, Buffer>;

/** The dummy database. It stays open for the life of the process, so that its tables remain mapped. */
let dummyDatabase: Promise<Database> | undefined;

/**
 * Finds LevelDB's compaction thread by forcing a flush and comparing the thread list before and after, and
 * lowers its priority. Must be called once, before any other database is opened. Does nothing on platforms
 * without a thread list. Throws unless exactly one new thread appears.
 */
export async function lowerCompactionPriority(directory: string): Promise<void> {
  const before = await listThreadIds();
  if (before.length === 0) return;
  await withTemporaryDirectory(directory, async () => {
    const database = await open(directory);
    // The second write finds the memtable full and triggers a flush.
    const value = Buffer.alloc(WRITE_BUFFER_BYTES + 1024);
    for (let write = 0; write < 2; write++) await database.put(dummyKey(write), value);
    await database.close();
  });
  const newThreads = (await listThreadIds()).filter((id) => !before.includes(id));
  if (newThreads.length !== 1)
    throw new Error(
      `cannot identify LevelDB's compaction thread: expected 1 new thread, found ${newThreads.length}`,
    );
  setPriority(newThreads[0]!, LOW_PRIORITY);
}

/**
 * Uses up LevelDB's limit on memory-mapped files, so that no table file that this process opens later is
 * mapped. The dummy tables are written directly, because LevelDB would write them on its single background
 * thread with two syncs each, which takes about ten seconds next to a busy engine. Rejects if the directory
 * is not writable, in which case the next call tries again.
 */
export async function exhaustMmapLimit(directory: string): Promise<void> {
  dummyDatabase ??= withTemporaryDirectory(directory, () => openDummyTables(directory));
  try {
    await dummyDatabase;
  } catch (error) {
    dummyDatabase = undefined;
    throw error;
  }
}

/** Creates the dummy database and reads all of its keys, which makes LevelDB open every table file. */
async function openDummyTables(directory: string): Promise<Database> {
  const keys = Array.from({ length: DUMMY_TABLE_COUNT }, (_, table) => dummyKey(table));
  let written = 0;
  for (const [name, content] of encodeLevelDatabase(keys)) {
    // These short-lived files are never synced. A synchronous write takes 30 µs, and one through libuv's
    // thread pool takes seven times as long.
    writeFileSync(join(directory, name), content);
    if (++written % FILES_PER_YIELD === 0) await yieldToEventLoop();
  }
  const database = await open(directory);
  const keyCount = (await database.keys().all()).length;
  if (keyCount !== DUMMY_TABLE_COUNT)
    throw new Error(
      `the dummy LevelDB database has ${plural(keyCount, 'table')}, expected ${DUMMY_TABLE_COUNT}`,
    );
  return database;
}

/**
 * Creates a directory, runs `work`, and deletes the directory. Mapped files remain usable after they are
 * deleted.
 */
async function withTemporaryDirectory<Result>(
  directory: string,
  work: () => Promise<Result>,
): Promise<Result> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory);
  return work().finally(() => rm(directory, { recursive: true, force: true }));
}

async function open(directory: string): Promise<Database> {
  const opened: Database = new ClassicLevel(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    writeBufferSize: WRITE_BUFFER_BYTES,
    // Not 0: LevelDB 1.20 reads uninitialized memory when its block cache has no capacity.
    cacheSize: 1024,
    maxOpenFiles: 2 * DUMMY_TABLE_COUNT,
  });
  await opened.open();
  return opened;
}

function dummyKey(table: number): Buffer {
  return Buffer.from([table >> 8, table & 0xff]);
}

/** Returns the IDs of this process's threads, or an empty array if the platform does not list them. */
async function listThreadIds(): Promise<readonly number[]> {
  const names = await readdir('/proc/self/task').catch(() => []);
  return names.map(Number);
}
