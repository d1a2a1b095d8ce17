/**
 * The sync mark: a position up to which the binlog is known to have been synced, stored outside of the log.
 *
 * The log alone cannot tell whether an invalid or missing tail was torn by a crash, or was acknowledged and lost
 * later. A replica that took the latter for the former would help to elect a leader without those entries. The mark
 * separates the two, like the persist records of "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018).
 *
 * The mark is a lower bound, so an outdated or missing one is harmless. It is therefore never synced, and no write
 * waits for it. The file is `u32 segment | u48 offset | u32 CRC32C`, and is overwritten in place.
 */
import { write } from 'node:fs';
import { constants, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { type Env, pause } from '../../runtime/env.js';
import { closeQuietly } from '../../util/closing.js';

export const SYNC_MARK_FILE = 'binlog-synced';
const POSITION_BYTES = 10;
const WRITE_INTERVAL_MS = 20;

export interface BinlogPosition {
  readonly segment: number;
  readonly offset: number;
}

export interface SyncMark {
  read(): Promise<BinlogPosition | undefined>;
  advance(position: BinlogPosition): void;
  /** Resolves when the latest position has been written. */
  flush(): Promise<void>;
}

export class SyncMarkFile implements SyncMark {
  private readonly path: string;
  private unwritten: BinlogPosition | undefined;
  private writing: Promise<void> | undefined;

  constructor(
    private readonly env: Env,
    dataDir: string,
  ) {
    this.path = join(dataDir, SYNC_MARK_FILE);
  }

  async read(): Promise<BinlogPosition | undefined> {
    return decodeMark(await readFile(this.path).catch(() => undefined));
  }

  advance(position: BinlogPosition): void {
    this.unwritten = position;
    this.writing ??= this.write();
  }

  async flush(): Promise<void> {
    await this.writing;
  }

  /** The file stays open while positions keep arriving, because each system call is a trip through the thread pool. */
  private async write(): Promise<void> {
    while (this.unwritten !== undefined) {
      await using stack = new AsyncDisposableStack();
      const flags = constants.O_WRONLY | constants.O_CREAT;
      const file = stack.adopt(await open(this.path, flags).catch(() => undefined), closeQuietly);
      do {
        const bytes = encodeMark(this.unwritten);
        this.unwritten = undefined;
        if (file !== undefined)
          await new Promise((resolve) => write(file.fd, bytes, 0, bytes.length, 0, resolve));
        await pause(this.env, WRITE_INTERVAL_MS);
      } while (file !== undefined && this.unwritten !== undefined);
    }
    this.writing = undefined;
  }
}

export function decodeMark(bytes: Buffer | undefined): BinlogPosition | undefined {
  if (bytes === undefined || bytes.length < POSITION_BYTES) return undefined;
  const position = { segment: bytes.readUInt32BE(0), offset: bytes.readUIntBE(4, 6) };
  return encodeMark(position).equals(bytes) ? position : undefined;
}

export function encodeMark({ segment, offset }: BinlogPosition): Buffer {
  const bytes = Buffer.alloc(POSITION_BYTES + 4);
  bytes.writeUInt32BE(segment, 0);
  bytes.writeUIntBE(offset, 4, 6);
  bytes.writeUInt32BE(crc32c(bytes.subarray(0, POSITION_BYTES)), POSITION_BYTES);
  return bytes;
}
