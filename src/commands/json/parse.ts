/**
 * JSON text to values (values.ts), as strict as RFC 8259: one value and nothing behind it.
 *
 * Integers that fit 64 bits, with a sign or without, stay exact; larger ones, and whatever has a point or an exponent, become doubles. Of
 * two members with one name the last counts.
 */
import { CommandError } from '../core/command-spec.js';
import { type Json, type Owner, PlainArray, PlainObject } from './values.js';

/** Arrays and objects that may lie in each other, counted over the whole document. */
export const DEPTH_MAX = 127;
export const TOO_DEEP = `ERR recursion limit exceeded: a document has at most ${DEPTH_MAX} levels`;

const NUMBER = /-?(?:0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
/** Characters that end the plain part of a string. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON forbids them in strings.
const PLAIN = /[^"\\\u0000-\u001f]*/y;
/** Integers with fewer digits are exact as numbers. */
const EXACT_DIGITS = 15;
const UINT64_MAX = 2n ** 64n - 1n;
const INT64_MIN = -(2n ** 63n);

const ESCAPED: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};

/** What a client sent, or a CommandError. */
export function parseArgument(bytes: Buffer): Json {
  return parseJson(textOf(bytes));
}

export function textOf(bytes: Buffer): string {
  const text = bytes.toString();
  // What is no UTF-8 becomes this character; but it may also have been sent.
  if (text.includes('\ufffd') && !Buffer.from(text).equals(bytes))
    throw new CommandError("ERR Couldn't parse as UTF-8 string");
  return text;
}

/** `owner`: what the value's arrays and objects are a part of. */
export function parseJson(text: string, owner?: Owner): Json {
  const parser = new Parser(text, owner);
  const value = parser.value(0);
  parser.end();
  return value;
}

/** The value that begins at `at`, and where it ends; anything may follow. */
export function parseJsonAt(text: string, at: number): { readonly value: Json; readonly end: number } {
  const parser = new Parser(text, undefined, at);
  const value = parser.value(0);
  return { value, end: parser.at };
}

class Parser {
  constructor(
    private readonly text: string,
    private readonly owner: Owner | undefined,
    public at = 0,
  ) {}

  end(): void {
    this.skipBlanks();
    if (this.at < this.text.length) this.fail('trailing characters');
  }

  value(depth: number): Json {
    this.skipBlanks();
    switch (this.text[this.at]) {
      case '{':
        return this.object(depth + 1);
      case '[':
        return this.array(depth + 1);
      case '"':
        return this.string();
      case 't':
        return this.word('true', true);
      case 'f':
        return this.word('false', false);
      case 'n':
        return this.word('null', null);
      default:
        return this.number();
    }
  }

  private object(depth: number): Json {
    if (depth > DEPTH_MAX) throw new CommandError(TOO_DEEP);
    const map = new Map<string, Json>();
    this.at++;
    if (this.isNext('}')) return new PlainObject(map, this.owner);
    do {
      this.skipBlanks();
      if (this.text[this.at] !== '"') this.fail('expected a name in quotes');
      const name = this.string();
      if (!this.isNext(':')) this.fail('expected `:`');
      map.set(name, this.value(depth));
    } while (this.isNext(','));
    if (!this.isNext('}')) this.fail('expected `,` or `}`');
    return new PlainObject(map, this.owner);
  }

  private array(depth: number): Json {
    if (depth > DEPTH_MAX) throw new CommandError(TOO_DEEP);
    const items: Json[] = [];
    this.at++;
    if (this.isNext(']')) return new PlainArray(items, this.owner);
    do items.push(this.value(depth));
    while (this.isNext(','));
    if (!this.isNext(']')) this.fail('expected `,` or `]`');
    return new PlainArray(items, this.owner);
  }

  private string(): string {
    this.at++;
    let found = this.plain();
    while (this.text[this.at] === '\\') found += this.escape() + this.plain();
    if (this.text[this.at] !== '"') this.fail('expected the end of a string');
    this.at++;
    return found;
  }

  private plain(): string {
    const from = this.at;
    PLAIN.lastIndex = from;
    PLAIN.test(this.text);
    this.at = PLAIN.lastIndex;
    return this.text.slice(from, this.at);
  }

  private escape(): string {
    const letter = this.text[this.at + 1] ?? '';
    if (letter === 'u') return this.unicode();
    const character = ESCAPED[letter];
    if (character === undefined) this.fail('unknown escape');
    this.at += 2;
    return character;
  }

  private unicode(): string {
    const unit = this.unit();
    const isFirstHalf = unit >= 0xd800 && unit < 0xdc00;
    if (!isFirstHalf && unit >= 0xdc00 && unit < 0xe000) this.fail('half a character');
    if (!isFirstHalf) return String.fromCharCode(unit);
    const second = this.text.startsWith('\\u', this.at) ? this.unit() : 0;
    if (second < 0xdc00 || second >= 0xe000) this.fail('half a character');
    return String.fromCharCode(unit, second);
  }

  private unit(): number {
    const digits = this.text.slice(this.at + 2, this.at + 6);
    if (!/^[\da-fA-F]{4}$/.test(digits)) this.fail('unknown escape');
    this.at += 6;
    return Number.parseInt(digits, 16);
  }

  private word<Value extends Json>(word: string, value: Value): Value {
    if (!this.text.startsWith(word, this.at)) this.fail('expected a value');
    this.at += word.length;
    return value;
  }

  private number(): Json {
    NUMBER.lastIndex = this.at;
    const found = NUMBER.exec(this.text);
    if (found === null) this.fail('expected a value');
    const [digits, fraction, exponent] = found;
    this.at += digits.length;
    const isWhole = fraction === undefined && exponent === undefined && digits !== '-0';
    const value = (isWhole ? wholeNumber(digits) : undefined) ?? Number(digits);
    if (typeof value === 'number' && !Number.isFinite(value)) this.fail('number out of range');
    return value;
  }

  private isNext(character: string): boolean {
    this.skipBlanks();
    if (this.text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  private skipBlanks(): void {
    for (;;) {
      const code = this.text.charCodeAt(this.at);
      if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return;
      this.at++;
    }
  }

  private fail(what: string): never {
    const lines = this.text.slice(0, this.at).split('\n');
    throw new CommandError(`ERR ${what} at line ${lines.length} column ${lines.at(-1)!.length + 1}`);
  }
}

/** undefined where 64 bits don't hold it. */
function wholeNumber(digits: string): bigint | undefined {
  if (digits.length <= EXACT_DIGITS) return BigInt(Number(digits));
  const value = BigInt(digits);
  return value > UINT64_MAX || value < INT64_MIN ? undefined : value;
}
