/**
 * Two habits of LevelDB that concern the whole process and that classic-level has no option for, and what a node does about them by
 * way of small databases of its own, in a folder beside the engine's that is there only while they are made.
 *
 * - It maps the first thousand tables that a process opens, and reads the others (`env_posix.cc`, MaxMmaps). What was read of a mapped
 *   table counts as the process's memory while the table is open, so only few could be open; and with much data nearly every
 *   read then opens a table and closes another one: 110 µs of CPU a key instead of 22. So the maps are used up, by as many tables
 *   of one key.
 * - One thread compacts for all databases of the process, and it has much to do where keys are read at random: a read that had to
 *   look into two tables counts against the first one, and some hundred of those have it compacted (`version_set.cc`, allowed_seeks).
 *   Beside it the event loop waits for a core longer than it runs. So that thread has a low priority (nice 10). Not
 *   the lowest: it holds LevelDB's lock now and then, and without a core it holds it for long, while the event loop waits for a snapshot.
 *   Should it fall behind, checkpoints wait for it, and in the end the clients' writes, which leaves it a core.
 */
import { writeFileSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { plural } from '../../util/plural.js';
import { encodeLevelDatabase } from './level-encoder.js';
import { yieldToEventLoop } from './level-engine.js';

/** More tables than LevelDB maps. */
const DUMMY_TABLE_COUNT = 1010;
/** The smallest that there is: a value of more than this fills it. */
const WRITE_BUFFER_BYTES = 64 * 1024;
const LOW_PRIORITY = 10;
/** Written in one turn of the event loop: some 2 ms. */
const FILES_PER_YIELD = 50;

type Database = ClassicLevel<Buffer, Buffer>;

/** The database that this process keeps open, and with it the mapped tables. */
let dummyDatabase: Promise<Database> | undefined;

/**
 * Once, before any other database is opened: the thread is known by its coming, when it has something to compact. Where the system
 * does not tell of threads nothing happens; rejects where it does and not one thread has come.
 */
export async function lowerCompactionPriority(directory: string): Promise<void> {
  const before = await listThreadIds();
  if (before.length === 0) return;
  await withTemporaryDirectory(directory, async () => {
    const database = await open(directory);
    // The second finds the first one's buffer full, and has it written out.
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
 * Tables that are opened after this has resolved are not mapped, in this process, for good. LevelDB would write these tables with its one
 * thread and two syncs each, which beside a busy engine took ten seconds; here they are files like others, and it only opens them. Rejects
 * where the folder can't be written; the next call tries again.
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

/** Each of them opened, which takes something being read of it. */
async function openDummyTables(directory: string): Promise<Database> {
  const keys = Array.from({ length: DUMMY_TABLE_COUNT }, (_, table) => dummyKey(table));
  let written = 0;
  for (const [name, content] of encodeLevelDatabase(keys)) {
    // Never synced, and gone in a moment: 30 µs each, and seven times as much by way of libuv's threads.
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

/** A folder for as long as `work` takes: what is mapped needs no name. */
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

/** Ids of this process' threads. */
async function listThreadIds(): Promise<readonly number[]> {
  const names = await readdir('/proc/self/task').catch(() => []);
  return names.map(Number);
}
