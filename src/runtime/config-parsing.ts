/**
 * Text files, paths, sizes and addresses as people write them: read as meant where that is certain, refused by name where it is not.
 *
 * Editors and shells on Windows put a byte-order mark before a text, or save it as UTF-16; a shell fills in `~` and `$HOME`, and nobody
 * does so in a file or in `--key=~/folder`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** What a decoder puts where bytes are no text. */
const REPLACEMENT_CHARACTER = '\uFFFD';

/** Bytes that are no text are told by `isValidText` where they matter: a comment may hold any. */
export function decodeText(bytes: Buffer): string {
  return new TextDecoder(detectEncoding(bytes)).decode(bytes);
}

function detectEncoding(bytes: Buffer): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le';
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be';
  // Without a mark only UTF-16 has zeros in a text: in the higher byte of each letter.
  const zero = bytes.indexOf(0);
  if (zero < 0 || bytes.length % 2 !== 0) return 'utf-8';
  return zero % 2 === 1 ? 'utf-16le' : 'utf-16be';
}

/** As OpenSSL wants a certificate or a key. */
export function readPemFile(path: string): Buffer {
  return Buffer.from(decodeText(readFileSync(path)));
}

/** False: it was saved in another encoding than UTF-8, and some of it is lost. */
export function isValidText(value: unknown): boolean {
  return !JSON.stringify(value).includes(REPLACEMENT_CHARACTER);
}

/** A secret that has a file to itself: all of it up to the end of its line. Blanks may belong to it. */
export function readSecretFile(path: string): string {
  return decodeSecret(readFileSync(path), path);
}

/** `from` is for the message. */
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

/** In bytes: `64mb` as in redis.conf, `64Mi` as in Kubernetes, `64 MiB`. undefined: it is no size. */
export function parseSize(text: string): number | undefined {
  const [, digits, unit = ''] = /^(\d{1,15}(?:\.\d{1,6})?)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  const factor = SIZE_UNITS[unit.toLowerCase()];
  return digits === undefined || factor === undefined ? undefined : Number(digits) * factor;
}

/** As YAML wants it: lines that end as on old Macs are one long line to it, and blanks copied from a web page are no blanks. */
export function normalizeWhitespace(text: string): string {
  return text.replace(/\r(?!\n)/g, '\n').replaceAll('\u00a0', ' ');
}

/** With the home folder filled in. Throws when another variable, or somebody else's home folder, is left to be. */
export function expandPath(path: string): string {
  // It may be a name, and one that an earlier version took for that has data in it.
  if (!/^~|\$[\w({]/.test(path) || existsSync(path)) return path;
  const homePrefix = /^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/.exec(path);
  const expanded = homePrefix === null ? path : join(homedir(), path.slice(homePrefix[0].length));
  if (homePrefix === null || /\$[\w({]/.test(expanded))
    throw new Error('a path without variables (only a leading ~ or $HOME is expanded)');
  return expanded;
}

/** `host:port`, IPv6 in brackets: no scheme, no path, and no port that is left to be guessed. */
export const ADDRESS_PATTERN = /^([^\s:/@[\]]+|\[[\da-fA-F:.]+(%\w+)?\]):\d{1,5}$/;

/** A name or an address, without a port. */
export const HOST_PATTERN = /^([^\s:/@[\]]+|\[?[\da-fA-F]*:[\da-fA-F:.]*:[\da-fA-F:.]*(%\w+)?\]?)$/;
