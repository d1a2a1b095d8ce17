/**
 * Numbers, times and bytes as people read them.
 */

/** 3 figures: `0.4`, `12`, `1,230`, `45.6k`. */
export function count(value: number): string {
  if (value >= 1e9) return `${digits(value / 1e9)}G`;
  if (value >= 1e6) return `${digits(value / 1e6)}M`;
  if (value >= 1e4) return `${digits(value / 1e3)}k`;
  return value > 0 && value < 10 && !Number.isInteger(value) ? value.toFixed(1) : whole(value);
}

export function whole(value: number): string {
  return Math.round(value).toLocaleString('en');
}

export function bytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const unit = value < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(value) / 10));
  return `${digits(value / 2 ** (10 * unit))} ${units[unit]}`;
}

/** Of microseconds. */
export function duration(micros: number): string {
  if (micros === 0) return '–';
  if (micros < 1000) return `${Math.round(micros)} µs`;
  if (micros < 1e6) return `${digits(micros / 1000)} ms`;
  return `${digits(micros / 1e6)} s`;
}

/** Thousandths as percent. */
export function share(perMille: number): string {
  return `${Math.round(perMille / 10)} %`;
}

export function clock(atMs: number): string {
  return new Date(atMs).toLocaleTimeString('en-GB');
}

export function moment(atMs: number): string {
  return `${day(atMs)} ${clock(atMs)}`;
}

export function day(atMs: number): string {
  const date = new Date(atMs);
  const pad = (value: number): string => `${value}`.padStart(2, '0');
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export function many(number: number, one: string, more = `${one}s`): string {
  return `${whole(number)} ${number === 1 ? one : more}`;
}

function digits(value: number): string {
  return value < 10 ? value.toFixed(1).replace(/\.0$/, '') : whole(value);
}

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\' };

/**
 * Bytes that users wrote (one character each) as one line of text: UTF-8 where it is, and everything that can't be seen, or would change
 * how the rest looks, by its number.
 */
export function shown(text: string): string {
  try {
    const decoded = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytesOf(text));
    return decoded.replace(
      /[\p{C}\p{Zl}\p{Zp}\\]/gu,
      (one) => ESCAPES[one] ?? (one < '\x80' ? hex(one) : `\\u{${one.codePointAt(0)!.toString(16)}}`),
    );
  } catch {
    return text.replace(/[^\x20-\x5b\x5d-\x7e]/g, (one) => ESCAPES[one] ?? hex(one));
  }
}

/** One of several words in a line. */
export function word(text: string): string {
  const all = shown(text);
  return all === '' || /[ "']/.test(all) ? `"${all.replaceAll('"', '\\"')}"` : all;
}

/** What somebody typed, one character a byte. */
export function asBytes(typed: string): string {
  return Array.from(new TextEncoder().encode(typed), (byte) => String.fromCharCode(byte)).join('');
}

function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(text, (one) => one.charCodeAt(0));
}

function hex(one: string): string {
  return `\\x${one.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
