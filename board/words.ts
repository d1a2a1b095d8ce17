/**
 * Formats numbers, times and user data for display.
 */

/** Formats a count with about three significant digits: `0.4`, `12`, `1,230`, `46k`. */
export function formatCount(value: number): string {
  if (value >= 1e9) return `${formatDigits(value / 1e9)}G`;
  if (value >= 1e6) return `${formatDigits(value / 1e6)}M`;
  if (value >= 1e4) return `${formatDigits(value / 1e3)}k`;
  return value > 0 && value < 10 && !Number.isInteger(value) ? value.toFixed(1) : formatInteger(value);
}

export function formatInteger(value: number): string {
  return Math.round(value).toLocaleString('en');
}

export function formatBytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const unit = value < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(value) / 10));
  return `${formatDigits(value / 2 ** (10 * unit))} ${units[unit]}`;
}

/** Formats a duration given in microseconds. */
export function formatDuration(micros: number): string {
  if (micros === 0) return '–';
  if (micros < 1000) return `${Math.round(micros)} µs`;
  if (micros < 1e6) return `${formatDigits(micros / 1000)} ms`;
  return `${formatDigits(micros / 1e6)} s`;
}

/** Formats thousandths as a percentage. */
export function formatPercent(perMille: number): string {
  return `${Math.round(perMille / 10)}%`;
}

export function formatTime(atMs: number): string {
  return new Date(atMs).toLocaleTimeString('en-GB');
}

export function formatDateTime(atMs: number): string {
  return `${formatDate(atMs)} ${formatTime(atMs)}`;
}

export function formatDate(atMs: number): string {
  const date = new Date(atMs);
  const pad = (value: number): string => `${value}`.padStart(2, '0');
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export function plural(number: number, singular: string, pluralForm = `${singular}s`): string {
  return `${formatInteger(number)} ${number === 1 ? singular : pluralForm}`;
}

function formatDigits(value: number): string {
  return value < 10 ? value.toFixed(1).replace(/\.0$/, '') : formatInteger(value);
}

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\' };

/**
 * Formats user data (a Latin-1 string with one character per byte) as one line of text. Valid UTF-8 is decoded.
 * Characters that are invisible or would affect the surrounding text are escaped.
 */
export function escapeForDisplay(text: string): string {
  try {
    const decoded = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toBytes(text));
    return decoded.replace(
      /[\p{C}\p{Zl}\p{Zp}\\]/gu,
      (char) =>
        ESCAPES[char] ?? (char < '\x80' ? hexEscape(char) : `\\u{${char.codePointAt(0)!.toString(16)}}`),
    );
  } catch {
    return text.replace(/[^\x20-\x5b\x5d-\x7e]/g, (char) => ESCAPES[char] ?? hexEscape(char));
  }
}

/** Formats one argument of a command, with quotes if it needs them. */
export function formatArgument(text: string): string {
  const escaped = escapeForDisplay(text);
  return escaped === '' || /[ "']/.test(escaped) ? `"${escaped.replaceAll('"', '\\"')}"` : escaped;
}

/** Encodes user input as UTF-8, and returns it as a string with one character per byte. */
export function toByteString(input: string): string {
  return Array.from(new TextEncoder().encode(input), (byte) => String.fromCharCode(byte)).join('');
}

function toBytes(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}

function hexEscape(char: string): string {
  return `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
