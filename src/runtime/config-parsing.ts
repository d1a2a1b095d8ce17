/**
 * Lenient parsing of hand-written configuration: text files, paths, sizes, durations and addresses. Input is accepted if
 * its meaning is unambiguous, and is otherwise rejected with a specific error.
 *
 * Editors and shells on Windows add a byte order mark, or save text as UTF-16. A shell expands `~` and
 * `$HOME`, but nothing expands them in a file or in `--key=~/directory`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** The character that a decoder substitutes for invalid bytes. */
const REPLACEMENT_CHARACTER = '\uFFFD';

/**
 * Decodes UTF-8 or UTF-16 text. Invalid bytes are tolerated because they may be in a comment. Use
 * `isValidText` to check the values that matter.
 */
export function decodeText(bytes: Buffer): string {
  return new TextDecoder(detectEncoding(bytes)).decode(bytes);
}

function detectEncoding(bytes: Buffer): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le';
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be';
  // Without a byte order mark, only UTF-16 text contains zero bytes, as the high byte of each ASCII
  // character.
  const zero = bytes.indexOf(0);
  if (zero < 0 || bytes.length % 2 !== 0) return 'utf-8';
  return zero % 2 === 1 ? 'utf-16le' : 'utf-16be';
}

/** Reads a PEM certificate or key, and converts it to the UTF-8 that OpenSSL expects. */
export function readPemFile(path: string): Buffer {
  return Buffer.from(decodeText(readFileSync(path)));
}

/**
 * Returns false if the value contains characters that could not be decoded, which means that the file was
 * saved in an unsupported encoding.
 */
export function isValidText(value: unknown): boolean {
  return !JSON.stringify(value).includes(REPLACEMENT_CHARACTER);
}

/**
 * Reads a secret from a file, without the trailing line break. Other whitespace may be part of the secret,
 * and is preserved.
 */
export function readSecretFile(path: string): string {
  return decodeSecret(readFileSync(path), path);
}

/** Decodes a secret. `from` names its source in the error message. */
export function decodeSecret(bytes: Buffer, from: string): string {
  const text = decodeText(bytes);
  if (!isValidText(text) || text.includes('\0'))
    throw new Error(`${from} contains invalid characters; save it as UTF-8`);
  return text.replace(/[\r\n]\s*$/, '');
}

const SIZE_UNITS: Readonly<Record<string, number>> = {
  ...{ '': 1, b: 1 },
  ...{ k: 1e3, m: 1e6, g: 1e9, t: 1e12 },
  ...{ kb: 2 ** 10, mb: 2 ** 20, gb: 2 ** 30, tb: 2 ** 40 },
  ...{ ki: 2 ** 10, mi: 2 ** 20, gi: 2 ** 30, ti: 2 ** 40 },
  ...{ kib: 2 ** 10, mib: 2 ** 20, gib: 2 ** 30, tib: 2 ** 40 },
};

/**
 * Parses a size such as `64mb` (as in redis.conf), `64Mi` (as in Kubernetes) or `64 MiB` into bytes. Returns
 * undefined if the text is not a size.
 */
export function parseSize(text: string): number | undefined {
  const [, digits, unit = ''] = /^(\d{1,15}(?:\.\d{1,6})?)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  const factor = SIZE_UNITS[unit.toLowerCase()];
  if (digits === undefined || typeof factor !== 'number') return undefined;
  // A size such as 1.1gb is not a whole number of bytes.
  return factor === 1 ? Number(digits) : Math.round(Number(digits) * factor);
}

export type TimeUnit = 'microseconds' | 'milliseconds' | 'seconds' | 'days';

const TIME_UNITS: readonly (readonly [spellings: RegExp, micros: number])[] = [
  [/^([uµμ]s|microseconds?)$/, 1],
  [/^(ms|msecs?|millis|milliseconds?)$/, 1e3],
  [/^(s|secs?|seconds?)$/, 1e6],
  [/^(m|mins?|minutes?)$/, 60e6],
  [/^(h|hrs?|hours?)$/, 3600e6],
  [/^(d|days?)$/, 86_400e6],
  [/^(w|weeks?)$/, 7 * 86_400e6],
];
const DURATION_PART = /(\d{1,15}(?:\.\d{1,6})?)\s*([a-zµμ]+)\s*/gy;

/**
 * Parses a duration such as `500ms`, `1.5 s` or `1h30m`, and returns it in `unit`. The result may be a
 * fraction. Returns undefined if the text is not a duration, which includes a number without a unit.
 */
export function parseDuration(text: string, unit: TimeUnit): number | undefined {
  const microsIn = (name: string): number =>
    TIME_UNITS.find(([spellings]) => spellings.test(name))?.[1] ?? Number.NaN;
  const normalized = text.trim().toLowerCase();
  let micros = 0;
  let parsedLength = 0;
  for (const [part, digits, name] of normalized.matchAll(DURATION_PART)) {
    micros += Number(digits) * microsIn(name!);
    parsedLength += part.length;
  }
  if (parsedLength === 0 || parsedLength < normalized.length || Number.isNaN(micros)) return undefined;
  // Rounding to nanoseconds removes the floating-point error of values such as 1.1s.
  return Math.round(micros * 1000) / 1000 / microsIn(unit);
}

/**
 * Normalizes whitespace for the YAML parser, which recognizes neither classic Mac line endings nor the
 * non-breaking spaces that are copied from web pages.
 */
export function normalizeWhitespace(text: string): string {
  return text.replace(/\r(?!\n)/g, '\n').replaceAll('\u00a0', ' ');
}

/**
 * Expands a leading `~` or `$HOME`. Throws if the path contains any other variable or refers to another
 * user's home directory.
 */
export function expandPath(path: string): string {
  // Use the path literally if it exists. An older version that did not expand paths may have stored data
  // there.
  if (!/^~|\$[\w({]/.test(path) || existsSync(path)) return path;
  const homePrefix = /^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/.exec(path);
  const expanded = homePrefix === null ? path : join(homedir(), path.slice(homePrefix[0].length));
  if (homePrefix === null || /\$[\w({]/.test(expanded))
    throw new Error('a path without variables (only a leading ~ or $HOME is expanded)');
  return expanded;
}

/**
 * Matches `host:port`, with IPv6 addresses in brackets. The port is required, and a scheme or path is not
 * allowed.
 */
export const ADDRESS_PATTERN = /^([^\s:/@[\]]+|\[[\da-fA-F:.]+(%\w+)?\]):\d{1,5}$/;

/** Matches a host name or IP address without a port. */
export const HOST_PATTERN = /^([^\s:/@[\]]+|\[?[\da-fA-F]*:[\da-fA-F:.]*:[\da-fA-F:.]*(%\w+)?\]?)$/;
