/**
 * The RESP request parser. It parses multibulk and inline requests as Redis 7.2 does, with the same error
 * messages.
 *
 * The parser is pull-based: call `feed` with bytes, and then call `next` until it returns undefined. Nothing
 * is parsed ahead. A caller that stops calling `next` (for example, while a password is being checked)
 * therefore also stops the parsing, and a change to `authenticated` or `limits` applies to the very next
 * request.
 *
 * Invariants:
 * - The requests and errors do not depend on how the input is split into chunks.
 * - Arguments either reference the chunks or have their own memory, and stay valid regardless of later input.
 *   A small argument may keep its entire chunk in memory, so copy it before retaining it.
 * - `next` throws only `ProtocolError`, and only once. After that, the parser discards all input.
 * - A request holds at most `queryBufferBytesMax` bytes.
 *
 * As in Redis, the byte after the CR of a length line and the two bytes after a bulk string are not checked.
 */
import { splitInline } from './inline.js';
import { InputBuffer } from './input-buffer.js';
import { ARGUMENT_OVERHEAD_BYTES, DEFAULT_PARSER_LIMITS, type ParserLimits } from './limits.js';
import { parseInteger } from './number.js';

/** Thrown if the client violates the protocol. `message` is the text after `-ERR `. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';

  constructor(
    message: string,
    /**
     * If set, the connection is closed without a reply, because the client is a browser that was tricked into
     * connecting.
     */
    readonly quiet = false,
  ) {
    super(message);
  }
}

/**
 * The part of a request that the parser expects next: its first byte (`request`), the line of an inline
 * request (`inline`), the `*` line with the number of arguments (`count`), the `$` line of an argument
 * (`length`), or the argument's bytes (`bulk`). After an error or `clear`, the parser is `dead`.
 */
type Stage = 'request' | 'inline' | 'count' | 'length' | 'bulk' | 'dead';

const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
/** A longer list grows as its arguments arrive. */
const RESERVED_ARGUMENTS_MAX = 256;

export class RequestParser {
  /** May be changed between requests. */
  limits: ParserLimits;
  /** Unauthenticated clients are limited to a few small arguments. */
  authenticated = true;

  private readonly inputBuffer = new InputBuffer();
  private stage: Stage = 'request';
  private argv: Buffer[] = [];
  private argumentsRead = 0;
  private argumentsLeft = 0;
  private bulkBytes = 0;
  private requestBytes = 0;
  /** The result of `peek`, and the number of buffered bytes that it consumed. */
  private peeked: Buffer[] | undefined;
  private peekedBytes = 0;

  constructor(limits: ParserLimits = DEFAULT_PARSER_LIMITS) {
    this.limits = limits;
  }

  /** Adds input. The caller must not modify the chunk afterwards. */
  feed(chunk: Buffer): void {
    if (this.stage !== 'dead') this.inputBuffer.feed(chunk);
  }

  /** Bytes that were received and are not part of a complete argument yet. */
  get bufferedBytes(): number {
    return this.inputBuffer.bufferedBytes + this.peekedBytes;
  }

  /** The bytes that have been received of an incomplete request. */
  get partialBytes(): number {
    return this.requestBytes - (this.stage === 'bulk' ? this.bulkBytes : 0) + this.bufferedBytes;
  }

  /** Whether any received bytes have not been returned as a request yet. */
  get hasInput(): boolean {
    return this.stage !== 'request' || this.bufferedBytes > 0;
  }

  get hasUnparsedInput(): boolean {
    return this.inputBuffer.bufferedBytes > 0;
  }

  /**
   * Returns the next complete request, which is never empty and starts with the command name, or undefined if
   * more bytes are needed.
   */
  next(): Buffer[] | undefined {
    const { peeked } = this;
    this.peeked = undefined;
    this.peekedBytes = 0;
    return peeked ?? this.parse();
  }

  /** Like `next`, but the request still counts as buffered, and `next` returns it again. */
  peek(): Buffer[] | undefined {
    const { bufferedBytes } = this;
    this.peeked = this.next();
    if (this.peeked !== undefined) this.peekedBytes = bufferedBytes - this.bufferedBytes;
    return this.peeked;
  }

  private parse(): Buffer[] | undefined {
    for (;;) {
      switch (this.stage) {
        case 'request':
          if (!this.startRequest()) return undefined;
          break;
        case 'inline': {
          const argv = this.takeInline();
          if (argv === undefined) return undefined;
          if (argv.length > 0) return argv;
          break;
        }
        case 'count':
          if (!this.takeCount()) return undefined;
          break;
        case 'length':
          if (!this.takeBulkLength()) return undefined;
          break;
        case 'bulk':
          if (!this.takeBulk()) return undefined;
          if (this.argumentsLeft === 0) return this.finish();
          break;
        case 'dead':
          return undefined;
      }
    }
  }

  /** Frees all memory. The parser discards any further input. */
  clear(): void {
    this.stage = 'dead';
    this.argv = [];
    this.peeked = undefined;
    this.peekedBytes = 0;
    this.inputBuffer.clear();
  }

  private startRequest(): boolean {
    const byte = this.inputBuffer.peek();
    if (byte === -1) return false;
    this.stage = byte === STAR ? 'count' : 'inline';
    return true;
  }

  private takeInline(): Buffer[] | undefined {
    const line = this.inputBuffer.takeLine(LF, this.limits.inlineBytesMax);
    if (line === 'more') return undefined;
    if (line === 'long') this.fail('Protocol error: too big inline request');
    const end = line[line.length - 1] === CR ? line.length - 1 : line.length;
    const argv = splitInline(line.subarray(0, end));
    if (argv === undefined) this.fail('Protocol error: unbalanced quotes in request');
    if (looksLikeHttp(argv))
      this.fail('Possible SECURITY ATTACK: received an HTTP request on a RESP port', true);
    this.stage = 'request';
    return argv;
  }

  private takeCount(): boolean {
    let count = this.inputBuffer.takeSmallLength(STAR);
    if (count === -1) {
      const line = this.inputBuffer.takeLine(CR, this.limits.inlineBytesMax);
      if (line === 'more') return false;
      if (line === 'long') this.fail('Protocol error: too big mbulk count string');
      count = Number(
        parseInteger(line, 1, line.length) ?? this.fail('Protocol error: invalid multibulk length'),
      );
    }
    this.checkCount(count);
    this.stage = count > 0 ? 'length' : 'request';
    this.argumentsLeft = count;
    if (count > 0) this.argv = new Array(Math.min(count, RESERVED_ARGUMENTS_MAX));
    this.argumentsRead = 0;
    return true;
  }

  private checkCount(count: number): void {
    const { limits } = this;
    if (count > limits.multibulkMax) this.fail('Protocol error: invalid multibulk length');
    if (!this.authenticated && count > limits.unauthenticatedMultibulkMax) {
      this.fail('Protocol error: unauthenticated multibulk length');
    }
  }

  private takeBulkLength(): boolean {
    let length = this.inputBuffer.takeSmallLength(DOLLAR);
    if (length === -1) {
      const line = this.inputBuffer.takeLine(CR, this.limits.inlineBytesMax);
      if (line === 'more') return false;
      if (line === 'long') this.fail('Protocol error: too big bulk count string');
      if (line[0] !== DOLLAR) this.fail(`Protocol error: expected '$', got '${firstCharacter(line)}'`);
      length = Number(parseInteger(line, 1, line.length) ?? -1);
    }
    this.checkBulkLength(length);
    this.bulkBytes = length;
    this.stage = 'bulk';
    return true;
  }

  private checkBulkLength(length: number): void {
    const { limits } = this;
    if (length < 0 || length > limits.bulkBytesMax) this.fail('Protocol error: invalid bulk length');
    if (!this.authenticated && length > limits.unauthenticatedBulkBytesMax) {
      this.fail('Protocol error: unauthenticated bulk length');
    }
    this.requestBytes += length + ARGUMENT_OVERHEAD_BYTES;
    // Redis closes such a connection without a reply. An error message costs nothing and makes the problem
    // much easier to diagnose.
    if (this.requestBytes > limits.queryBufferBytesMax) this.fail('Protocol error: too big request');
  }

  private takeBulk(): boolean {
    const bytes = this.inputBuffer.takeBlob(this.bulkBytes);
    if (bytes === undefined) return false;
    this.argv[this.argumentsRead++] = bytes;
    this.argumentsLeft -= 1;
    this.stage = 'length';
    return true;
  }

  private finish(): Buffer[] {
    const { argv } = this;
    this.argv = [];
    this.requestBytes = 0;
    this.stage = 'request';
    return argv;
  }

  private fail(message: string, quiet = false): never {
    this.clear();
    throw new ProtocolError(message, quiet);
  }
}

/**
 * Returns the first character of a line for an error message. For an empty line that is the CR, which Redis
 * shows as a space.
 */
function firstCharacter(line: Buffer): string {
  return line.length === 0 ? ' ' : line.toString('latin1', 0, 1).replace(/[\r\n]/, ' ');
}

/**
 * Detects cross-protocol scripting, in which a web page makes a browser POST a body of inline commands to
 * this port. `POST` and `Host:` precede the body, so the connection is closed before any of those commands
 * run. `GET` is not treated as HTTP, because it is a Redis command.
 */
function looksLikeHttp(argv: readonly Buffer[]): boolean {
  const name = argv[0];
  if (name === undefined || (name.length !== 4 && name.length !== 5)) return false;
  const lowerName = name.toString('latin1').toLowerCase();
  return lowerName === 'post' || lowerName === 'host:';
}
