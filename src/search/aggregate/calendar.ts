/** Converts between Unix time and the Gregorian calendar in UTC, with the common directives of `strftime`. */

export const SECONDS_PER_DAY = 86_400;
/** The limit of the years that have nine digits. */
const SECONDS_MAX = 3e16;
const MONTHS = 'January February March April May June July August September October November December'.split(
  ' ',
);
const WEEKDAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
const DAYS_BEFORE_MONTH = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
const SHORTHANDS: Readonly<Record<string, string>> = {
  F: '%Y-%m-%d',
  T: '%H:%M:%S',
  D: '%m/%d/%y',
  R: '%H:%M',
  h: '%b',
  n: '\n',
  t: '\t',
};

/** `month`, `weekday` and `dayOfYear` count from zero, and `day` from one. */
export interface CalendarTime {
  readonly unix: number;
  readonly year: number;
  readonly month: number;
  readonly day: number;
  readonly weekday: number;
  readonly dayOfYear: number;
  readonly hour: number;
  readonly minute: number;
  readonly second: number;
}

/** Returns the number of days from the start of 1970 to the first day of a month. */
export function daysUntil(year: number, month: number): number {
  const last = month < 2 ? year - 1 : year;
  const leapDays = Math.floor(last / 4) - Math.floor(last / 100) + Math.floor(last / 400) - 477;
  return (year - 1970) * 365 + leapDays + DAYS_BEFORE_MONTH[month]!;
}

export function calendarTimeOf(seconds: number): CalendarTime | undefined {
  if (!(Math.abs(seconds) < SECONDS_MAX)) return undefined;
  const unix = Math.trunc(seconds);
  const days = Math.floor(unix / SECONDS_PER_DAY);
  let [year, month] = [1971 + Math.floor(days / 365.2425), 11];
  while (daysUntil(year, 0) > days) year--;
  while (daysUntil(year, month) > days) month--;
  const rest = unix - days * SECONDS_PER_DAY;
  return {
    unix,
    year,
    month,
    day: days - daysUntil(year, month) + 1,
    weekday: ((days % 7) + 11) % 7,
    dayOfYear: days - daysUntil(year, 0),
    hour: Math.floor(rest / 3600),
    minute: Math.floor(rest / 60) % 60,
    second: rest % 60,
  };
}

const pad = (value: number, width = 2, filler = '0'): string => String(value).padStart(width, filler);

const FORMATTERS: Readonly<Record<string, (time: CalendarTime) => string | number>> = {
  Y: ({ year }) => year,
  y: ({ year }) => pad(year % 100),
  m: ({ month }) => pad(month + 1),
  B: ({ month }) => MONTHS[month]!,
  b: ({ month }) => MONTHS[month]!.slice(0, 3),
  d: ({ day }) => pad(day),
  e: ({ day }) => pad(day, 2, ' '),
  j: ({ dayOfYear }) => pad(dayOfYear + 1, 3),
  A: ({ weekday }) => WEEKDAYS[weekday]!,
  a: ({ weekday }) => WEEKDAYS[weekday]!.slice(0, 3),
  w: ({ weekday }) => weekday,
  u: ({ weekday }) => weekday || 7,
  U: ({ dayOfYear, weekday }) => pad(Math.floor((dayOfYear + 7 - weekday) / 7)),
  W: ({ dayOfYear, weekday }) => pad(Math.floor((dayOfYear + 8 - (weekday || 7)) / 7)),
  H: ({ hour }) => pad(hour),
  I: ({ hour }) => pad(hour % 12 || 12),
  p: ({ hour }) => (hour < 12 ? 'AM' : 'PM'),
  M: ({ minute }) => pad(minute),
  S: ({ second }) => pad(second),
  s: ({ unix }) => unix,
  z: () => '+0000',
  Z: () => 'GMT',
  '%': () => '%',
};

function expandShorthands(format: string): string {
  return format.replace(/%(.)/g, (directive, letter: string) => SHORTHANDS[letter] ?? directive);
}

/** An unknown directive is copied to the result. */
export function formatTime(time: CalendarTime, format: string): string {
  return expandShorthands(format).replace(/%(.)/g, (directive, letter: string) =>
    String(FORMATTERS[letter]?.(time) ?? directive),
  );
}

const NUMBER_RANGES: Readonly<Record<string, readonly [min: number, max: number]>> = {
  Y: [0, 9999],
  y: [0, 99],
  m: [1, 12],
  d: [1, 31],
  e: [1, 31],
  H: [0, 23],
  I: [1, 12],
  M: [0, 59],
  S: [0, 61],
  s: [0, Number.MAX_SAFE_INTEGER],
};
const NAMES: Readonly<Record<string, readonly string[]>> = { a: WEEKDAYS, b: MONTHS, p: ['AM', 'PM'] };

/** Returns the length of the directive's text at the start of `text`, and its value. */
function readDirective(letter: string, text: string): readonly [length: number, value: number] | undefined {
  const range = NUMBER_RANGES[letter];
  if (range !== undefined) {
    const digits = /^ ?\d+/.exec(text.slice(0, String(range[1]).length))?.[0];
    const value = Number(digits);
    return value >= range[0] && value <= range[1] ? [digits!.length, value] : undefined;
  }
  if (letter === 'z') {
    const offset = /^(?:Z|[-+]\d\d(?::?\d\d)?)/.exec(text)?.[0];
    return offset === undefined ? undefined : [offset.length, 0];
  }
  const lower = text.slice(0, 9).toLowerCase();
  for (const [number, name] of (NAMES[letter.toLowerCase()] ?? []).entries())
    for (const form of [name, name.slice(0, 3)])
      if (lower.startsWith(form.toLowerCase())) return [form.length, number];
  return undefined;
}

/** Returns Unix time, or undefined if the text does not match. As in Redis, a time zone is read and ignored. */
export function parseTime(text: string, format: string): number | undefined {
  const values: Record<string, number> = {};
  let rest = text;
  for (const [token, letter] of expandShorthands(format).matchAll(/%(.)|./gs)) {
    if (letter !== undefined && letter !== '%') {
      const found = readDirective(letter, rest);
      if (found === undefined) return undefined;
      values[letter] = found[1];
      rest = rest.slice(found[0]);
    } else if (token.trim() === '') rest = rest.trimStart();
    else if (rest.startsWith(token[0]!)) rest = rest.slice(1);
    else return undefined;
  }
  const { Y, y, m, b, B, d, e, H, I = 0, p = 0, M = 0, S = 0, s } = values;
  const year = Y ?? (y === undefined ? 1900 : y + (y < 69 ? 2000 : 1900));
  const days = daysUntil(year, b ?? B ?? (m ?? 1) - 1) + (d ?? e ?? 0) - 1;
  return s ?? days * SECONDS_PER_DAY + (H ?? (I % 12) + 12 * p) * 3600 + M * 60 + S;
}
