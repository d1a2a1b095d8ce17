/**
 * A temporary file that buffers the elements of one large value during an export. The RDB format stores the
 * element count first, and the count is only known after all elements have been read.
 *
 * The file is unlinked as soon as it is opened, so nothing is left behind even if the process crashes.
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { closeQuietly } from '../../util/closing.js';

const READ_BYTES = 262_144;

export class Spool implements AsyncDisposable {
  private file: FileHandle | undefined;
  private length = 0;

  /** `path` must not exist. */
  constructor(private readonly path: string) {}

  async write(bytes: Buffer): Promise<void> {
    if (this.file === undefined) {
      this.file = await open(this.path, 'wx+', 0o600);
      await unlink(this.path);
    }
    for (let written = 0; written < bytes.length;) {
      const { bytesWritten } = await this.file.write(bytes, written, bytes.length - written, this.length);
      written += bytesWritten;
      this.length += bytesWritten;
    }
  }

  /** Discards the buffered data. */
  clear(): void {
    this.length = 0;
  }

  async *read(): AsyncGenerator<Buffer, void> {
    for (let at = 0; at < this.length;) {
      const chunk = Buffer.allocUnsafe(Math.min(READ_BYTES, this.length - at));
      const { bytesRead } = await this.file!.read(chunk, 0, chunk.length, at);
      if (bytesRead === 0) throw new Error('the temporary export file was truncated unexpectedly');
      yield chunk.subarray(0, bytesRead);
      at += bytesRead;
    }
  }

  /** Never rejects, because the contents are discarded anyway. */
  async close(): Promise<void> {
    await closeQuietly(this.file);
    this.file = undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
