/**
 * Counts the replies in a RESP stream with as few allocations as possible. It supports only single-line
 * replies and bulk strings, which is all that the generator's commands return.
 */
const LF = 10;
const BULK = 36;
const ERROR = 45;
const ONE_LINE = [43, ERROR, 58];

export class ReplyScanner {
  errors = 0;
  firstError: string | undefined;
  /** The number of `:0` replies. For WAIT, that reply means that no replica acknowledged the write. */
  zeros = 0;
  /** The remaining bytes of the current bulk string, including its CRLF. */
  private skip = 0;
  private line = '';

  /** Returns the number of replies that this chunk completes. */
  feed(chunk: Buffer, end: number): number {
    let at = 0;
    let done = 0;
    while (at < end) {
      if (this.skip > 0) {
        const bytes = Math.min(this.skip, end - at);
        this.skip -= bytes;
        at += bytes;
        if (this.skip === 0) done++;
        continue;
      }
      const lineEnd = chunk.indexOf(LF, at);
      if (lineEnd < 0 || lineEnd >= end) {
        this.line += chunk.toString('latin1', at, end);
        break;
      }
      if (this.line === '' && chunk[at] !== BULK) this.shortLine(chunk, at, lineEnd);
      else this.longLine(this.line + chunk.toString('latin1', at, lineEnd));
      this.line = '';
      if (this.skip === 0) done++;
      at = lineEnd + 1;
    }
    return done;
  }

  /** The fast path, which avoids creating a string for `+OK`. */
  private shortLine(chunk: Buffer, at: number, lineEnd: number): void {
    const kind = chunk[at]!;
    if (kind === ERROR || !ONE_LINE.includes(kind) || lineEnd - at === 3)
      this.longLine(chunk.toString('latin1', at, lineEnd));
  }

  private longLine(line: string): void {
    const text = line.trimEnd();
    const kind = text.charCodeAt(0);
    if (kind === BULK) {
      const bytes = Number(text.slice(1));
      if (bytes >= 0) this.skip = bytes + 2;
    } else if (kind === ERROR) {
      this.errors++;
      this.firstError ??= text.slice(1);
    } else if (text === ':0') {
      this.zeros++;
    } else if (!ONE_LINE.includes(kind)) {
      throw new Error(`unsupported reply: ${JSON.stringify(text.slice(0, 80))}`);
    }
  }
}
