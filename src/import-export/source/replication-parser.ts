/**
 * Incremental parser for the Redis replication protocol, as received by a replica. It performs no I/O, and
 * the input may be split at any byte. The stream has three phases:
 *
 * - Handshake replies, one line each.
 * - For a full sync, an RDB file: either `$<length>` and that many bytes, or `$EOF:<40-character marker>`,
 *   the file, and the marker again.
 * - Commands, encoded as a client would send them. The replication offset counts their bytes.
 */
import { type RdbItem, RdbReader } from '../../rdb/file-reader.js';
import { MalformedValue } from '../../rdb/input.js';
import { RequestParser } from '../../resp/parser.js';

export type ReplicationItem =
  | { readonly kind: 'line'; readonly text: string }
  | { readonly kind: 'data'; readonly item: RdbItem }
  /** `offset` is the master's replication offset at the end of the command. */
  | { readonly kind: 'command'; readonly argv: readonly Buffer[]; readonly offset: number };

const NEWLINE = 10;
const LINE_BYTES_MAX = 65_536;
const EOF_MARKER_LENGTH = 40;
/**
 * The same limits that Redis applies to clients, so that no command that the master accepted is rejected
 * here.
 */
const LIMITS = {
  inlineBytesMax: 65_536,
  multibulkMax: 2 ** 31 - 1,
  bulkBytesMax: 2 ** 32,
  queryBufferBytesMax: Number.POSITIVE_INFINITY,
  unauthenticatedMultibulkMax: 0,
  unauthenticatedBulkBytesMax: 0,
};

/**
 * The input that the parser expects next: handshake replies (`lines`), the `$` line before the RDB file
 * (`header`), the file itself (`data`), the EOF marker after it if there is one (`mark`), or `commands`.
 */
type Stage = 'lines' | 'header' | 'data' | 'mark' | 'commands';

export class ReplicationParser {
  private stage: Stage = 'lines';
  private buffered = Buffer.alloc(0);
  private reader = new RdbReader();
  private commandParser = new RequestParser(LIMITS);
  private eofMarker = '';
  /** The remaining bytes of the RDB file, if its length was announced. */
  private rdbBytesLeft = Number.POSITIVE_INFINITY;
  /** The replication offset at the end of the input so far. */
  private fedOffset = 0;

  feed(chunk: Buffer): void {
    if (this.stage === 'commands') this.feedCommands(chunk);
    else if (this.stage === 'data') this.feedRdb(chunk);
    else this.buffered = Buffer.concat([this.buffered, chunk]);
  }

  /**
   * Prepares for a full sync. `offset` is the replication offset of the commands that follow the RDB file.
   */
  expectRdb(offset: number): void {
    this.stage = 'header';
    this.fedOffset = offset;
  }

  /** Prepares for a partial resync, which continues with commands at `offset`. */
  expectCommands(offset: number): void {
    this.fedOffset = offset;
    this.beginCommands();
  }

  next(): ReplicationItem | undefined {
    for (;;) {
      switch (this.stage) {
        case 'lines': {
          const text = this.takeLine();
          return text === undefined ? undefined : { kind: 'line', text };
        }
        case 'header': {
          const text = this.takeLine();
          if (text === undefined) return undefined;
          if (text.startsWith('-')) return { kind: 'line', text };
          this.beginRdb(text);
          break;
        }
        case 'data': {
          const item = this.reader.next();
          if (item === undefined) {
            if (this.rdbBytesLeft === 0) throw new MalformedValue('the RDB data is truncated');
            return undefined;
          }
          if (item.kind === 'end') this.endRdb();
          return { kind: 'data', item };
        }
        case 'mark':
          if (!this.takeEofMarker()) return undefined;
          break;
        case 'commands':
          return this.nextCommand();
      }
    }
  }

  /** Returns the next line. Skips empty lines, which the master sends as keepalives. */
  private takeLine(): string | undefined {
    for (;;) {
      const end = this.buffered.indexOf(NEWLINE);
      if (end < 0 && this.buffered.length > LINE_BYTES_MAX)
        throw new MalformedValue('a reply line is too long');
      if (end < 0) return undefined;
      const text = this.buffered.toString('utf8', 0, end).trimEnd();
      this.buffered = this.buffered.subarray(end + 1);
      if (text !== '') return text;
    }
  }

  private beginRdb(header: string): void {
    const [, eofMarker, length] = /^\$(?:EOF:(.{40})|(\d+))$/.exec(header) ?? [];
    if (eofMarker === undefined && length === undefined)
      throw new MalformedValue('expected the start of the RDB data');
    this.eofMarker = eofMarker ?? '';
    this.rdbBytesLeft = length === undefined ? Number.POSITIVE_INFINITY : Number(length);
    this.reader = new RdbReader();
    this.stage = 'data';
    const pending = this.buffered;
    this.buffered = Buffer.alloc(0);
    this.feedRdb(pending);
  }

  private feedRdb(chunk: Buffer): void {
    const rdbBytes = chunk.subarray(0, this.rdbBytesLeft);
    this.rdbBytesLeft -= rdbBytes.length;
    this.reader.feed(rdbBytes);
    if (rdbBytes.length < chunk.length)
      this.buffered = Buffer.concat([this.buffered, chunk.subarray(rdbBytes.length)]);
  }

  private endRdb(): void {
    const unparsed = this.reader.unreadBytes();
    if (this.eofMarker === '' && (this.rdbBytesLeft > 0 || unparsed.length > 0))
      throw new MalformedValue('the RDB data is shorter than its announced length');
    this.buffered = Buffer.concat([unparsed, this.buffered]);
    this.stage = 'mark';
  }

  private takeEofMarker(): boolean {
    const length = this.eofMarker === '' ? 0 : EOF_MARKER_LENGTH;
    if (this.buffered.length < length) return false;
    if (this.buffered.toString('latin1', 0, length) !== this.eofMarker)
      throw new MalformedValue('the EOF marker after the RDB data is missing');
    this.buffered = this.buffered.subarray(length);
    this.beginCommands();
    return true;
  }

  private beginCommands(): void {
    this.stage = 'commands';
    this.commandParser = new RequestParser(LIMITS);
    const pending = this.buffered;
    this.buffered = Buffer.alloc(0);
    this.feedCommands(pending);
  }

  private feedCommands(chunk: Buffer): void {
    this.fedOffset += chunk.length;
    this.commandParser.feed(chunk);
  }

  private nextCommand(): ReplicationItem | undefined {
    const argv = this.commandParser.next();
    if (argv === undefined) return undefined;
    return { kind: 'command', argv, offset: this.fedOffset - this.commandParser.bufferedBytes };
  }
}
