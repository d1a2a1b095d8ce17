/** Helpers for the tests that inspect LevelDB's files. */
import type { ClassicLevel } from 'classic-level';
import type { Engine, EngineWrite } from '../../src/storage/engine/engine.js';

export type Database = ClassicLevel<Buffer, Buffer>;

export const EVERYTHING = { from: Buffer.from([0]), to: Buffer.from([0xff]) };
export const SYNCED = { sync: true };

/** Returns the database underlying an engine from `openLevelEngine`. */
export function databaseOf(engine: Engine): Database {
  return (engine as unknown as { database: Database }).database;
}

export function rowKey(row: number): Buffer {
  return Buffer.from(`row ${String(row).padStart(6, '0')}`);
}

export function putRow(row: number, value: Buffer): EngineWrite {
  return { kind: 'put', key: rowKey(row), value };
}
