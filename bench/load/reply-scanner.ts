/**
 * Counts the replies in a RESP stream with as few allocations as possible. It supports only single-line
 * replies, bulk strings and flat arrays, which is all that the generators' commands return.
 */
const LF = 10;
const BULK = 36;
const ARRAY = 42;
const ERROR = 45;
const MINUS = 45;
const DIGIT_ZERO = 48;
const ONE_LINE = [43, ERROR, 58];

export class ReplyScanner {
  errors = 0;
  firstError: string | undefined;
  /** The number of `:0` replies. For WAIT, that reply means that no replica acknowledged the write. */
  zeros = 0;
  /** The number of null bulk strings and empty arrays, which reads return for a key that does not exist. */
  missing = 0;
  /** The number of elements that the current array still lacks. */
  private elements = 0;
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
        if (this.skip === 0 && this.endsReply()) done++;
        continue;
      }
      const lineEnd = chunk.indexOf(LF, at);
      if (lineEnd < 0 || lineEnd >= end) {
        this.line += chunk.toString('latin1', at, end);
        break;
      }
      if (this.line === '') this.shortLine(chunk, at, lineEnd);
      else this.longLine(this.line + chunk.toString('latin1', at, lineEnd));
      this.line = '';
      if (this.skip === 0 && this.endsReply()) done++;
      at = lineEnd + 1;
    }
    return done;
  }

  /** Must be called once for each complete value or array header. */
  private endsReply(): boolean {
    return this.elements === 0 || --this.elements === 0;
  }

  /** The fast path, which avoids creating a string for `+OK` and for the length of a bulk string. */
  private shortLine(chunk: Buffer, at: number, lineEnd: number): void {
    const kind = chunk[at]!;
    if (kind === BULK && chunk[at + 1] !== MINUS) {
      let bytes = 0;
      for (let digit = at + 1; digit < lineEnd - 1; digit++) bytes = bytes * 10 + chunk[digit]! - DIGIT_ZERO;
      this.skip = bytes + 2;
    } else if (kind === ERROR || !ONE_LINE.includes(kind) || lineEnd - at === 3)
      this.longLine(chunk.toString('latin1', at, lineEnd));
  }

  private longLine(line: string): void {
    const text = line.trimEnd();
    const kind = text.charCodeAt(0);
    if (kind === BULK) {
      const bytes = Number(text.slice(1));
      if (bytes >= 0) this.skip = bytes + 2;
      else this.missing++;
    } else if (kind === ARRAY && this.elements === 0) {
      const length = Number(text.slice(1));
      // The header counts as an element.
      if (length > 0) this.elements = length + 1;
      else this.missing++;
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
