/**
 * The files of the value log: recovers them at startup, appends to them, reads blocks, and deletes
 * files that have been garbage collected.
 *
 * The tree is the authority on which files exist and how long they are. A file without a row, and the bytes
 * beyond a file's recorded length, were left by a crash, and nothing refers to them.
 */

import type { Log } from '../../runtime/env.js';
import { closeInOrder, closeQuietly } from '../../util/closing.js';
import {
  CorruptionError,
  catchCorruption,
  ignoreBadSector,
  ignoreMissing,
  isCorruption,
  toReadError,
} from '../corruption.js';
import { isDiskFull } from '../disk-full.js';
import { FileReader } from '../file-reader.js';
import type { AppendFile, Files } from '../files.js';
import {
  BLOCK_HEADER_BYTES,
  Block,
  type BlockLocation,
  blockLengthAt,
  corruptBlock,
  parseValueFileName,
  VALUES_DIRECTORY,
  valueFilePath,
} from './block.js';
import type { ValueFile } from './tree-rows.js';

/** Lists the corrupt files, so that their evacuation resumes after a restart without waiting for the scrub. */
const SUSPECT_PATH = `${VALUES_DIRECTORY}/SUSPECT`;
const VERIFY_STEP_BYTES = 1024 * 1024;

/** A place at which the log grows. */
export class LogHead {
  /** If there is none, the next append creates one. */
  file: ValueFile | undefined;
  /** The number of that file, from the first attempt to create it. */
  number: number | undefined;
  appender: AppendFile | undefined;
  /** The number of bytes written to the file since its last sample. */
  unsampledBytes = 0;
  /** The number of bytes that the batch in progress has appended. */
  appendedBytes = 0;
}

async function sealHead(head: LogHead): Promise<void> {
  const { appender } = head;
  Object.assign(head, new LogHead());
  await appender?.close();
}

export class ValueFiles {
  readonly byNumber = new Map<number, ValueFile>();
  /** Most index blocks soon become garbage. They go to the second head, so that collecting them rewrites no records. */
  readonly heads = [new LogHead(), new LogHead()] as const;
  totalBytes = 0;
  garbageBytes = 0;
  /** The number of files that have been deleted. */
  removals = 0;

  readonly reader: FileReader;
  /** The files in which a read has failed. They receive no more blocks (`storage/values/evacuation.ts`). */
  readonly corrupt = new Set<ValueFile>();
  private suspectsWritten: Promise<void> = Promise.resolve();

  constructor(
    private readonly files: Files,
    private readonly log: Log,
  ) {
    this.reader = new FileReader(files, valueFilePath);
  }

  /** Adopts the files that the tree lists, in ascending order, and deletes all others. */
  async recover(listed: readonly ValueFile[]): Promise<void> {
    for (const file of listed) this.add(file);
    const present = await this.listPresent();
    const last = listed.at(-1);
    this.heads[0].file = last;
    this.heads[0].number = last?.number;
    const tail = last && (await this.read(last.number, last.lengthBytes - 1, 1).catch(catchCorruption));
    if (present.size > 0) await this.readSuspects();
    if (tail instanceof Error) await this.markSuspect(last!.number, tail);
    for (const { number } of listed)
      if (!present.has(number))
        await this.markSuspect(number, new CorruptionError(`${valueFilePath(number)} is missing`));
    for (const number of present)
      if (!this.byNumber.has(number)) await this.files.remove(valueFilePath(number));
  }

  /** Returns the numbers of the files in the directory. */
  async listPresent(): Promise<ReadonlySet<number>> {
    const names = await this.files.list(VALUES_DIRECTORY);
    return new Set(names.flatMap((name) => parseValueFileName(name) ?? []));
  }

  /**
   * Appends the chunks durably to the head's file, or to a new file with the given number if it has none. Returns
   * that file, or undefined if the disk is full or the head's file is gone.
   */
  async append(head: LogHead, number: number, chunks: readonly Buffer[]): Promise<ValueFile | undefined> {
    const file = head.file ?? { number, lengthBytes: 0, garbageBytes: 0 };
    head.number = number;
    try {
      head.appender ??= await (head.file === undefined ? this.create(number) : this.openToAppend(number));
      if (head.appender.lengthBytes !== file.lengthBytes) await head.appender.truncate(file.lengthBytes);
      await head.appender.append(chunks, { syncLater: chunks.length > 1 });
    } catch (error) {
      if (isCorruption(error)) return void (await this.markSuspect(file.number, error));
      if (!isDiskFull(error)) throw error;
      await head.appender?.truncate(file.lengthBytes);
      return undefined;
    }
    await head.appender.sync();
    if (head.file === undefined) this.add(file);
    head.file = file;
    head.appendedBytes = head.appender.lengthBytes - file.lengthBytes;
    this.totalBytes += head.appendedBytes;
    file.lengthBytes = head.appender.lengthBytes;
    return file;
  }

  isActive(file: ValueFile): boolean {
    return this.heads.some((head) => head.file === file);
  }

  /** Stops appending to the files that `selects` accepts. */
  async seal(selects: (file: ValueFile) => boolean): Promise<void> {
    for (const head of this.heads) if (head.file !== undefined && selects(head.file)) await sealHead(head);
  }

  /** Returns true if the file is part of the log, and is not known to be corrupt. */
  isIntact(file: ValueFile): boolean {
    return this.byNumber.has(file.number) && !this.corrupt.has(file);
  }

  addGarbage(file: ValueFile, bytes: number): void {
    const added = Math.min(bytes, file.lengthBytes - file.garbageBytes);
    file.garbageBytes += added;
    this.garbageBytes += added;
  }

  /** Deletes a file to which the tree no longer refers, after the reads in flight have finished. */
  async remove(file: ValueFile): Promise<void> {
    this.byNumber.delete(file.number);
    this.removals++;
    this.totalBytes -= file.lengthBytes;
    this.garbageBytes -= file.garbageBytes;
    await this.reader.release(file.number);
    // The directory need not be synced, because `recover` deletes the file if it reappears.
    await this.files.remove(valueFilePath(file.number)).catch(ignoreMissing);
    if (this.corrupt.delete(file)) await this.writeSuspects();
  }

  async readBlock(location: BlockLocation, blockBytes: number): Promise<Block> {
    try {
      return new Block(await this.reader.read(location.file, location.offset, blockBytes), location);
    } catch (error) {
      throw await this.markSuspect(location.file, error);
    }
  }

  /** Reads the blocks in about `bytes` of a file, and returns them with the offset of the next block. */
  async readBlocks(
    { number, lengthBytes }: ValueFile,
    from: number,
    bytes: number,
  ): Promise<{ readonly blocks: readonly Block[]; readonly end: number }> {
    try {
      let data = await this.read(number, from, Math.min(bytes, lengthBytes - from));
      const blocks: Block[] = [];
      let at = 0;
      do {
        const location = { file: number, offset: from + at };
        const length = data.length - at < BLOCK_HEADER_BYTES ? 0 : blockLengthAt(data, at);
        if (location.offset + length > lengthBytes) throw corruptBlock(location, 'invalid block length');
        if (at + length > data.length) {
          if (at > 0) break;
          data = await this.read(number, from, length);
        }
        blocks.push(new Block(data.subarray(at, at + length), location));
        at += length;
      } while (at + BLOCK_HEADER_BYTES <= data.length);
      return { blocks, end: from + at };
    } catch (error) {
      throw await this.markSuspect(number, error);
    }
  }

  /** Verifies the checksums of all blocks in a file. Like any read, it marks the file and rejects if it is corrupt. */
  async verify(file: ValueFile): Promise<void> {
    for (let at = 0; at < file.lengthBytes;) at = (await this.readBlocks(file, at, VERIFY_STEP_BYTES)).end;
  }

  async close(): Promise<void> {
    await closeInOrder([
      ...this.heads.map((head) => () => sealHead(head)),
      () => this.suspectsWritten,
      () => this.reader.close(),
    ]);
  }

  private add(file: ValueFile): void {
    this.byNumber.set(file.number, file);
    this.totalBytes += file.lengthBytes;
    this.garbageBytes += file.garbageBytes;
  }

  private async read(file: number, offset: number, length: number): Promise<Buffer> {
    const bytes = await this.reader.read(file, offset, length);
    if (bytes.length < length) throw corruptBlock({ file, offset }, 'the file is truncated');
    return bytes;
  }

  private openToAppend(number: number): Promise<AppendFile> {
    const path = valueFilePath(number);
    return this.files.open(path).catch((error) => Promise.reject(toReadError(path, error)));
  }

  private async create(number: number): Promise<AppendFile> {
    await this.files.createDirectory(VALUES_DIRECTORY);
    await using onFailure = new AsyncDisposableStack();
    const file = onFailure.adopt(await this.files.create(valueFilePath(number)), closeQuietly);
    await this.files.syncDirectory(VALUES_DIRECTORY);
    await this.files.syncDirectory(VALUES_DIRECTORY.slice(0, VALUES_DIRECTORY.lastIndexOf('/')));
    onFailure.move();
    return file;
  }

  /** Returns `error`, after recording the file if the error is corruption. */
  private async markSuspect(number: number, error: unknown): Promise<unknown> {
    const file = this.byNumber.get(number);
    if (!isCorruption(error) || file === undefined || this.corrupt.has(file)) return error;
    this.corrupt.add(file);
    this.log.error('a value log file is corrupt', { damage: error.message });
    await this.writeSuspects();
    return error;
  }

  /** Never rejects. If the list cannot be written, the corruption is detected again after a restart. */
  private writeSuspects(): Promise<void> {
    const write = (): Promise<void> => {
      const list = [...this.corrupt].map(({ number }) => number).join();
      return list === ''
        ? this.files.remove(SUSPECT_PATH)
        : this.files.writeFileAtomic(SUSPECT_PATH, Buffer.from(list));
    };
    this.suspectsWritten = this.suspectsWritten.then(write).catch(() => {});
    return this.suspectsWritten;
  }

  private async readSuspects(): Promise<void> {
    const list = await this.files.readFile(SUSPECT_PATH).catch(ignoreBadSector);
    for (const number of list?.toString().split(',') ?? []) {
      const file = this.byNumber.get(Number(number));
      if (file !== undefined) this.corrupt.add(file);
    }
  }
}
