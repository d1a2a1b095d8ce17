/**
 * Splits an inline request (a command typed as one line) into arguments, exactly as Redis' `sdssplitargs`
 * does.
 *
 * Double quotes support the escapes \n, \r, \t, \b, \a and \xHH, and take any other escaped byte literally.
 * Single quotes support only \'. A closing quote must be followed by whitespace or the end of the line. A NUL
 * byte ends the line, because Redis treats it as a C string. The arguments are copies, so the line's buffer
 * may be reused.
 */
const SPACE = 32;
const QUOTE = 34;
const APOSTROPHE = 39;
const BACKSLASH = 92;
const LOWER_X = 120;

const ESCAPES: ReadonlyMap<number, number> = new Map([
  [110, 10],
  [114, 13],
  [116, 9],
  [98, 8],
  [97, 7],
]);

/** A cursor over the line. `token` holds the first `written` bytes of the current token. */
interface Cursor {
  readonly line: Buffer;
  readonly end: number;
  readonly token: Buffer;
  written: number;
  at: number;
}

/** Returns the arguments, or undefined if the quotes are unbalanced. */
export function splitInline(line: Buffer): Buffer[] | undefined {
  const nul = line.indexOf(0);
  const end = nul === -1 ? line.length : nul;
  const cursor: Cursor = { line, end, token: Buffer.allocUnsafe(end), written: 0, at: 0 };
  const argv: Buffer[] = [];
  for (;;) {
    while (cursor.at < end && isSpace(line[cursor.at]!)) cursor.at++;
    if (cursor.at >= end) return argv;
    cursor.written = 0;
    if (!readToken(cursor)) return undefined;
    argv.push(Buffer.from(cursor.token.subarray(0, cursor.written)));
  }
}

/** Reads one token. It may contain at most one quoted part, because a closing quote ends the token. */
function readToken(cursor: Cursor): boolean {
  while (cursor.at < cursor.end) {
    const byte = cursor.line[cursor.at++]!;
    if (byte === QUOTE) return readDoubleQuoted(cursor);
    if (byte === APOSTROPHE) return readSingleQuoted(cursor);
    if (endsToken(byte)) return true;
    cursor.token[cursor.written++] = byte;
  }
  return true;
}

function readDoubleQuoted(cursor: Cursor): boolean {
  while (cursor.at < cursor.end) {
    const byte = cursor.line[cursor.at++]!;
    if (byte === QUOTE) return isValidAfterQuote(cursor);
    cursor.token[cursor.written++] = byte === BACKSLASH && cursor.at < cursor.end ? readEscape(cursor) : byte;
  }
  return false;
}

function readEscape(cursor: Cursor): number {
  const { line, at } = cursor;
  const escaped = line[at]!;
  if (escaped === LOWER_X && at + 2 < cursor.end) {
    const high = hexDigit(line[at + 1]!);
    const low = hexDigit(line[at + 2]!);
    if (high >= 0 && low >= 0) {
      cursor.at += 3;
      return high * 16 + low;
    }
  }
  cursor.at += 1;
  return ESCAPES.get(escaped) ?? escaped;
}

function readSingleQuoted(cursor: Cursor): boolean {
  while (cursor.at < cursor.end) {
    let byte = cursor.line[cursor.at++]!;
    if (byte === APOSTROPHE) return isValidAfterQuote(cursor);
    if (byte === BACKSLASH && cursor.at < cursor.end && cursor.line[cursor.at] === APOSTROPHE) {
      byte = APOSTROPHE;
      cursor.at += 1;
    }
    cursor.token[cursor.written++] = byte;
  }
  return false;
}

function isValidAfterQuote(cursor: Cursor): boolean {
  return cursor.at >= cursor.end || isSpace(cursor.line[cursor.at]!);
}

/** Equivalent to C's `isspace`. Between tokens, vertical tabs and form feeds also count as whitespace. */
function isSpace(byte: number): boolean {
  return byte === SPACE || (byte >= 9 && byte <= 13);
}

/** Returns whether the byte ends a token. Vertical tabs and form feeds do not. */
function endsToken(byte: number): boolean {
  return byte === SPACE || byte === 9 || byte === 10 || byte === 13;
}

function hexDigit(byte: number): number {
  if (byte >= 48 && byte <= 57) return byte - 48;
  const lower = byte | 32;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}
