/** Shared parts of the tests that inspect LevelDB's files. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { ClassicLevel } from 'classic-level';
import type { Engine, EngineWrite } from '../../src/storage/engine/engine.js';

export type Database = ClassicLevel<Buffer, Buffer>;

export const EVERYTHING = { from: Buffer.from([0]), to: Buffer.from([0xff]) };
export const SYNCED = { sync: true };

export async function scratchDirectory(context: TestContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'talus-level-'));
  context.after(() => rm(path, { recursive: true, force: true }));
  return path;
}

/** The database below an engine from `openLevelEngine`. */
export function databaseOf(engine: Engine): Database {
  return (engine as unknown as { database: Database }).database;
}

export function rowKey(row: number): Buffer {
  return Buffer.from(`row ${String(row).padStart(6, '0')}`);
}

export function putRow(row: number, value: Buffer): EngineWrite {
  return { kind: 'put', key: rowKey(row), value };
}
