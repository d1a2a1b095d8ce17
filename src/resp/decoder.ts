/**
 * A streaming decoder for RESP replies. It is used both for replies between nodes and for replies that Talus
 * receives as a client of another server.
 *
 * It reads RESP2, RESP3 and the encoder's `peer` dialect, which is RESP3 extended so that a node can
 * re-encode another node's reply in either protocol. Blob errors are decoded as ordinary errors. Attributes
 * are discarded, except those with which a peer marks a map as `pairs` (nested arrays in RESP3, a flat array
 * in RESP2), `keyed` (a map in RESP3, nested arrays in RESP2) or `either` (a separate reply for each
 * protocol). Big numbers and streamed aggregates are rejected; Redis does not send them unless asked to.
 *
 * Invariants:
 * - The result does not depend on how the input is split into chunks.
 * - Every declared length is checked against a limit, and memory grows only with the bytes actually received.
 * - Only `FormatError` is thrown, and only once. After that, the decoder ignores all input.
 */
import { FormatError } from '../util/bytes.js';
import { InputBuffer } from './input-buffer.js';
import { formatDouble, parseDouble, parseInteger } from './number.js';
import type { Reply } from './reply.js';

export interface DecoderLimits {
  readonly lineBytesMax: number;
  readonly bulkBytesMax: number;
  /** Maximum number of elements in one aggregate. A map entry counts as two. */
  readonly itemsMax: number;
  readonly nestingMax: number;
  /**
   * Maximum size of one top-level reply. Each element is charged `ELEMENT_OVERHEAD_BYTES` in addition to its
   * payload.
   */
  readonly replyBytesMax: number;
}

export const DEFAULT_DECODER_LIMITS: DecoderLimits = {
  lineBytesMax: 1_048_576,
  bulkBytesMax: 536_870_912,
  itemsMax: 16_777_216,
  nestingMax: 128,
  replyBytesMax: 1_073_741_824,
};

const ELEMENT_OVERHEAD_BYTES = 16;
const LF = 10;
const CR = 13;
const BULK = 36;
const DOUBLE = 44;
/** A verbatim string begins with three bytes of format and a colon. */
const VERBATIM_PREFIX_BYTES = 4;

type Aggregate = 'array' | 'map' | 'pairs' | 'keyed' | 'either' | 'set' | 'push' | 'attribute';
/** Aggregates whose header counts entries, each of which consists of two elements. */
const PAIRED_AGGREGATES: ReadonlySet<Aggregate> = new Set(['map', 'pairs', 'keyed', 'either', 'attribute']);
type BlobKind = 'bulk' | 'verbatim' | 'error';

/** An aggregate that still needs `remaining` elements. */
interface Frame {
  readonly kind: Aggregate;
  readonly items: Reply[];
  remaining: number;
}

const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ['*', 'array'],
  ['%', 'map'],
  ['~', 'set'],
  ['>', 'push'],
  ['|', 'attribute'],
]);

type MapVariant = 'pairs' | 'keyed' | 'either';

const MAP_VARIANTS: ReadonlyMap<string, MapVariant> = new Map([
  ['either', 'either'],
  ['pairs', 'pairs'],
  ['keyed', 'keyed'],
]);

const BLOB_KINDS: ReadonlyMap<string, BlobKind> = new Map([
  ['$', 'bulk'],
  ['=', 'verbatim'],
  ['!', 'error'],
]);

export class ReplyDecoder {
  private readonly limits: DecoderLimits;
  private readonly inputBuffer = new InputBuffer();
  private readonly frames: Frame[] = [];
  /** A length-prefixed string that has not been fully received yet. */
  private blob: { readonly kind: BlobKind; readonly length: number } | undefined;
  private replyBytes = 0;
  /** The kind of the next map, as declared by the preceding attribute. */
  private nextMapVariant: MapVariant | undefined;
  private hasFailed = false;

  constructor(limits: DecoderLimits = DEFAULT_DECODER_LIMITS) {
    this.limits = limits;
  }

  /** Adds input. The caller must not modify the chunk afterwards, because replies reference its memory. */
  feed(chunk: Buffer): void {
    if (!this.hasFailed) this.inputBuffer.feed(chunk);
  }

  /** True if a reply has been partially received. */
  get partial(): boolean {
    return this.frames.length > 0 || this.blob !== undefined || this.inputBuffer.bufferedBytes > 0;
  }

  /** Returns the next complete reply, or undefined if more bytes are needed. */
  next(): Reply | undefined {
    while (!this.hasFailed) {
      const element = this.blob === undefined ? this.readHeader() : this.readBlob(this.blob);
      if (element === 'more') return undefined;
      const reply = element === 'begun' ? undefined : this.attachElement(element);
      if (reply === undefined) continue;
      this.replyBytes = 0;
      return reply;
    }
    return undefined;
  }

  private readHeader(): Reply | 'more' | 'begun' {
    return this.readCommonHeader() ?? this.readAnyHeader();
  }

  /**
   * Fast path for bulk strings and integral scores, which make up most large replies. Returns undefined for
   * any other type, or if the header is incomplete.
   */
  private readCommonHeader(): Reply | 'begun' | undefined {
    const length = this.inputBuffer.takeSmallLength(BULK);
    const value = length === -1 ? this.inputBuffer.takeSmallLength(DOUBLE) : -1;
    if (length === -1 && value === -1) return undefined;
    this.nextMapVariant = undefined;
    this.charge(0);
    return value === -1 ? this.beginBlob('bulk', length) : { kind: 'double', value };
  }

  private readAnyHeader(): Reply | 'more' | 'begun' {
    const line = this.inputBuffer.takeLine(LF, this.limits.lineBytesMax);
    if (line === 'more') return 'more';
    if (line === 'long') this.fail(`line exceeds ${this.limits.lineBytesMax} bytes`);
    const end = line.length - 1;
    if (end < 1 || line[end] !== CR) this.fail('line has no type byte or no CR');
    this.charge(0);
    const marker = String.fromCharCode(line[0]!);
    const aggregate = AGGREGATES.get(marker);
    const kind = aggregate === 'map' ? (this.nextMapVariant ?? aggregate) : aggregate;
    this.nextMapVariant = undefined;
    if (kind !== undefined) return this.beginAggregate(kind, this.parseLength(line, end));
    const blob = BLOB_KINDS.get(marker);
    if (blob !== undefined) return this.beginBlob(blob, this.parseLength(line, end));
    return this.scalar(marker, line, end);
  }

  /** Parses a double. The original text is kept if it differs from what the encoder would write. */
  private double(text: string): Reply {
    const value = parseDouble(text) ?? this.fail('invalid double');
    if (text === formatDouble(value)) return { kind: 'double', value };
    this.charge(text.length);
    return { kind: 'double', value, text };
  }

  private scalar(marker: string, line: Buffer, end: number): Reply {
    switch (marker) {
      case '+':
        this.charge(end);
        return { kind: 'simple', text: line.toString('utf8', 1, end) };
      case '-':
        this.charge(end);
        return { kind: 'error', text: line.toString('utf8', 1, end) };
      case ':':
        return { kind: 'integer', value: parseInteger(line, 1, end) ?? this.fail('invalid 64-bit integer') };
      case ',':
        return this.double(line.toString('latin1', 1, end));
      case '#':
        return { kind: 'boolean', value: this.parseBoolean(line.toString('latin1', 1, end)) };
      case '_':
        if (end !== 1) this.fail('null with a value');
        return { kind: 'null' };
      default:
        return this.fail(`unknown type ${JSON.stringify(marker)}`);
    }
  }

  private parseBoolean(text: string): boolean {
    if (text !== 't' && text !== 'f') this.fail('invalid boolean');
    return text === 't';
  }

  /** Parses a length. The value -1 is RESP2's null, and is allowed only for `*` and `$`. */
  private parseLength(line: Buffer, end: number): number {
    const length = parseInteger(line, 1, end);
    if (typeof length !== 'number' || length < -1) this.fail('invalid length');
    return length;
  }

  private beginAggregate(kind: Aggregate, count: number): Reply | 'begun' {
    if (count === -1) {
      if (kind !== 'array') this.fail(`${kind} without a length`);
      return { kind: 'null', array: true };
    }
    const remaining = PAIRED_AGGREGATES.has(kind) ? count * 2 : count;
    if (remaining > this.limits.itemsMax)
      this.fail(`aggregate has ${remaining} elements, but the limit is ${this.limits.itemsMax}`);
    if (this.frames.length >= this.limits.nestingMax)
      this.fail(`nesting exceeds ${this.limits.nestingMax} levels`);
    const frame: Frame = { kind, items: [], remaining };
    if (remaining === 0) return kind === 'attribute' ? 'begun' : finishFrame(frame);
    this.frames.push(frame);
    return 'begun';
  }

  private beginBlob(kind: BlobKind, length: number): Reply | 'begun' {
    if (length === -1) {
      if (kind !== 'bulk') this.fail(`${kind} without a length`);
      return { kind: 'null' };
    }
    if (length > this.limits.bulkBytesMax)
      this.fail(`string has ${length} bytes, but the limit is ${this.limits.bulkBytesMax}`);
    this.charge(length);
    this.blob = { kind, length };
    return 'begun';
  }

  private readBlob(blob: { readonly kind: BlobKind; readonly length: number }): Reply | 'more' {
    const bytes = this.inputBuffer.takeBlob(blob.length);
    if (bytes === undefined) return 'more';
    if (!this.inputBuffer.blobEndedWithCrlf) this.fail('bulk string is not followed by CRLF');
    this.blob = undefined;
    if (blob.kind === 'bulk') return { kind: 'bulk', bytes };
    if (blob.kind === 'error') return { kind: 'error', text: bytes.toString() };
    if (bytes[VERBATIM_PREFIX_BYTES - 1] !== 58) this.fail('verbatim string without a format');
    return {
      kind: 'verbatim',
      format: bytes.toString('latin1', 0, 3),
      bytes: bytes.subarray(VERBATIM_PREFIX_BYTES),
    };
  }

  /**
   * Adds a finished element to its enclosing aggregate. Returns the top-level reply if this element completed
   * it.
   */
  private attachElement(element: Reply): Reply | undefined {
    let finished = element;
    for (;;) {
      const frame = this.frames.at(-1);
      if (frame === undefined) return finished;
      frame.items.push(finished);
      frame.remaining -= 1;
      if (frame.remaining > 0) return undefined;
      this.frames.pop();
      if (frame.kind === 'attribute') {
        const [name] = frame.items;
        this.nextMapVariant = name?.kind === 'simple' ? MAP_VARIANTS.get(name.text) : undefined;
        return undefined;
      }
      finished = finishFrame(frame);
    }
  }

  private charge(count: number): void {
    this.replyBytes += count + ELEMENT_OVERHEAD_BYTES;
    if (this.replyBytes > this.limits.replyBytesMax)
      this.fail(`size exceeds ${this.limits.replyBytesMax} bytes`);
  }

  private fail(reason: string): never {
    this.hasFailed = true;
    this.inputBuffer.clear();
    this.frames.length = 0;
    throw new FormatError(`invalid reply: ${reason}`);
  }
}

function finishFrame(frame: Frame): Reply {
  const { kind, items } = frame;
  if (kind === 'either' && items.length === 2) return { kind, resp2: items[0]!, resp3: items[1]! };
  if (!PAIRED_AGGREGATES.has(kind)) {
    return { kind: kind as 'array' | 'set' | 'push', items };
  }
  const entries: [Reply, Reply][] = [];
  for (let at = 0; at + 1 < items.length; at += 2) entries.push([items[at]!, items[at + 1]!]);
  return { kind: kind === 'pairs' || kind === 'keyed' ? kind : 'map', entries };
}
