/**
 * A strict JSON parser (RFC 8259) that produces the values defined in `commands/json/values.ts`. The input
 * must be exactly one value.
 *
 * Integers that fit in 64 bits, signed or unsigned, stay exact. Larger integers and numbers with a decimal
 * point or an exponent become doubles. If an object has duplicate names, the last one wins.
 */
import { CommandError } from '../core/command-spec.js';
import { type ChangeListener, type Json, PlainArray, PlainObject } from './values.js';

/** The maximum nesting depth of arrays and objects in a document. */
export const DEPTH_MAX = 127;
export const TOO_DEEP = `ERR recursion limit exceeded: a document has at most ${DEPTH_MAX} levels`;

const NUMBER = /-?(?:0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
/** Matches a run of string characters up to the next quote, backslash or control character. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON forbids them in strings.
const UNESCAPED = /[^"\\\u0000-\u001f]*/y;
/** Integers with at most this many digits are exact as doubles. */
const EXACT_DIGITS = 15;
const UINT64_MAX = 2n ** 64n - 1n;
const INT64_MIN = -(2n ** 63n);

const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};

/** Parses a command argument as JSON. Throws a `CommandError` if it is invalid. */
export function parseJsonArgument(bytes: Buffer): Json {
  return parseJson(decodeUtf8(bytes));
}

export function decodeUtf8(bytes: Buffer): string {
  const text = bytes.toString();
  // Invalid UTF-8 decodes to U+FFFD, but the client may also have sent that character.
  if (text.includes('\ufffd') && !Buffer.from(text).equals(bytes))
    throw new CommandError("ERR Couldn't parse as UTF-8 string");
  return text;
}

/** Parses JSON text. `owner` is notified when any array or object in the result is changed. */
export function parseJson(text: string, owner?: ChangeListener): Json {
  const parser = new Parser(text, owner);
  const value = parser.value(0);
  parser.end();
  return value;
}

/**
 * Parses the value that starts at `at`, and returns it with its end position. Any text may follow the value.
 */
export function parseJsonAt(text: string, at: number): { readonly value: Json; readonly end: number } {
  const parser = new Parser(text, undefined, at);
  const value = parser.value(0);
  return { value, end: parser.at };
}

class Parser {
  constructor(
    private readonly text: string,
    private readonly owner: ChangeListener | undefined,
    public at = 0,
  ) {}

  end(): void {
    this.skipWhitespace();
    if (this.at < this.text.length) this.fail('trailing characters');
  }

  value(depth: number): Json {
    this.skipWhitespace();
    switch (this.text[this.at]) {
      case '{':
        return this.object(depth + 1);
      case '[':
        return this.array(depth + 1);
      case '"':
        return this.string();
      case 't':
        return this.literal('true', true);
      case 'f':
        return this.literal('false', false);
      case 'n':
        return this.literal('null', null);
      default:
        return this.number();
    }
  }

  private object(depth: number): Json {
    if (depth > DEPTH_MAX) throw new CommandError(TOO_DEEP);
    const map = new Map<string, Json>();
    this.at++;
    if (this.consume('}')) return new PlainObject(map, this.owner);
    do {
      this.skipWhitespace();
      if (this.text[this.at] !== '"') this.fail('expected a name in quotes');
      const name = this.string();
      if (!this.consume(':')) this.fail('expected `:`');
      map.set(name, this.value(depth));
    } while (this.consume(','));
    if (!this.consume('}')) this.fail('expected `,` or `}`');
    return new PlainObject(map, this.owner);
  }

  private array(depth: number): Json {
    if (depth > DEPTH_MAX) throw new CommandError(TOO_DEEP);
    const items: Json[] = [];
    this.at++;
    if (this.consume(']')) return new PlainArray(items, this.owner);
    do items.push(this.value(depth));
    while (this.consume(','));
    if (!this.consume(']')) this.fail('expected `,` or `]`');
    return new PlainArray(items, this.owner);
  }

  private string(): string {
    this.at++;
    let result = this.unescapedRun();
    while (this.text[this.at] === '\\') result += this.escape() + this.unescapedRun();
    if (this.text[this.at] !== '"') this.fail('expected the end of a string');
    this.at++;
    return result;
  }

  private unescapedRun(): string {
    const from = this.at;
    UNESCAPED.lastIndex = from;
    UNESCAPED.test(this.text);
    this.at = UNESCAPED.lastIndex;
    return this.text.slice(from, this.at);
  }

  private escape(): string {
    const letter = this.text[this.at + 1] ?? '';
    if (letter === 'u') return this.unicode();
    const character = ESCAPES[letter];
    if (character === undefined) this.fail('unknown escape');
    this.at += 2;
    return character;
  }

  private unicode(): string {
    const first = this.codeUnit();
    const isHighSurrogate = first >= 0xd800 && first < 0xdc00;
    if (!isHighSurrogate && first >= 0xdc00 && first < 0xe000) this.fail('half a character');
    if (!isHighSurrogate) return String.fromCharCode(first);
    const second = this.text.startsWith('\\u', this.at) ? this.codeUnit() : 0;
    if (second < 0xdc00 || second >= 0xe000) this.fail('half a character');
    return String.fromCharCode(first, second);
  }

  private codeUnit(): number {
    const digits = this.text.slice(this.at + 2, this.at + 6);
    if (!/^[\da-fA-F]{4}$/.test(digits)) this.fail('unknown escape');
    this.at += 6;
    return Number.parseInt(digits, 16);
  }

  private literal<Value extends Json>(literalText: string, value: Value): Value {
    if (!this.text.startsWith(literalText, this.at)) this.fail('expected a value');
    this.at += literalText.length;
    return value;
  }

  private number(): Json {
    NUMBER.lastIndex = this.at;
    const match = NUMBER.exec(this.text);
    if (match === null) this.fail('expected a value');
    const [digits, fraction, exponent] = match;
    this.at += digits.length;
    const isInteger = fraction === undefined && exponent === undefined && digits !== '-0';
    const value = (isInteger ? parseExactInteger(digits) : undefined) ?? Number(digits);
    if (typeof value === 'number' && !Number.isFinite(value)) this.fail('number out of range');
    return value;
  }

  private consume(character: string): boolean {
    this.skipWhitespace();
    if (this.text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  private skipWhitespace(): void {
    for (;;) {
      const code = this.text.charCodeAt(this.at);
      if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return;
      this.at++;
    }
  }

  private fail(message: string): never {
    const lines = this.text.slice(0, this.at).split('\n');
    throw new CommandError(`ERR ${message} at line ${lines.length} column ${lines.at(-1)!.length + 1}`);
  }
}

/** Parses an integer exactly. Returns undefined if it does not fit in 64 bits. */
function parseExactInteger(digits: string): bigint | undefined {
  if (digits.length <= EXACT_DIGITS) return BigInt(Number(digits));
  const value = BigInt(digits);
  return value > UINT64_MAX || value < INT64_MIN ? undefined : value;
}
