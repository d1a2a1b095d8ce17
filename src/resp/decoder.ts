/**
 * Decodes replies: those that nodes send each other, and those that a client gets from a server.
 *
 * Reads RESP2, RESP3 and the `peer` dialect of the encoder. Blob errors become errors; attributes are read and
 * dropped, but for those with which a peer marks a map as pairs or as keyed. Big numbers and streamed aggregates, which Redis does not send unasked, are refused.
 *
 * Invariants: the result does not depend on how the bytes were cut; everything announced is checked against a
 * limit, and memory grows only with what has come; only FormatError is thrown, once, and then the decoder is dead.
 */
import { FormatError } from '../util/bytes.js';
import { InputBuffer } from './input-buffer.js';
import { formatDouble, parseDouble, parseInteger } from './number.js';
import type { Reply } from './reply.js';

export interface DecoderLimits {
  readonly lineBytesMax: number;
  readonly bulkBytesMax: number;
  /** Elements of one aggregate (a map's entry counts as two). */
  readonly itemsMax: number;
  readonly nestingMax: number;
  /** One top-level reply, each element charged `ELEMENT_OVERHEAD_BYTES` besides its payload. */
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
/** Aggregates whose count is one of entries, each of two elements. */
const PAIRED_AGGREGATES: ReadonlySet<Aggregate> = new Set(['map', 'pairs', 'keyed', 'either', 'attribute']);
type BlobKind = 'bulk' | 'verbatim' | 'error';

/** An aggregate that still lacks `left` elements. */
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
  /** A run whose bytes have not all come. */
  private blob: { readonly kind: BlobKind; readonly parseLength: number } | undefined;
  private replyBytes = 0;
  /** The kind of the next map, as the attribute before it says. */
  private nextMapVariant: MapVariant | undefined;
  private hasFailed = false;

  constructor(limits: DecoderLimits = DEFAULT_DECODER_LIMITS) {
    this.limits = limits;
  }

  /** The chunk must not be written to afterwards: replies are views of it. */
  feed(chunk: Buffer): void {
    if (!this.hasFailed) this.inputBuffer.feed(chunk);
  }

  /** True when a reply has begun and isn't complete. */
  get partial(): boolean {
    return this.frames.length > 0 || this.blob !== undefined || this.inputBuffer.bufferedBytes > 0;
  }

  /** The next complete reply; undefined when more bytes are needed. */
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

  /** Fast path for strings and whole scores, of which large replies consist. Undefined when it is something else, or has not arrived whole. */
  private readCommonHeader(): Reply | 'begun' | undefined {
    const parseLength = this.inputBuffer.takeSmallLength(BULK);
    const value = parseLength === -1 ? this.inputBuffer.takeSmallLength(DOUBLE) : -1;
    if (parseLength === -1 && value === -1) return undefined;
    this.nextMapVariant = undefined;
    this.charge(0);
    return value === -1 ? this.beginBlob('bulk', parseLength) : { kind: 'double', value };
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

  /** The text is kept when its digits differ from those that the encoder would write. */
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

  /** A length. -1 is RESP2's null, allowed only for `*` and `$`. */
  private parseLength(line: Buffer, end: number): number {
    const parseLength = parseInteger(line, 1, end);
    if (typeof parseLength !== 'number' || parseLength < -1) this.fail('invalid length');
    return parseLength;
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

  private beginBlob(kind: BlobKind, parseLength: number): Reply | 'begun' {
    if (parseLength === -1) {
      if (kind !== 'bulk') this.fail(`${kind} without a length`);
      return { kind: 'null' };
    }
    if (parseLength > this.limits.bulkBytesMax)
      this.fail(`string has ${parseLength} bytes, but the limit is ${this.limits.bulkBytesMax}`);
    this.charge(parseLength);
    this.blob = { kind, parseLength };
    return 'begun';
  }

  private readBlob(blob: { readonly kind: BlobKind; readonly parseLength: number }): Reply | 'more' {
    const bytes = this.inputBuffer.takeBlob(blob.parseLength);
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

  /** Puts a finished element where it belongs; the whole reply when that was the last one missing. */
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
