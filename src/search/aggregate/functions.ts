/** The functions of APPLY and FILTER expressions. */

import { CommandError } from '../../commands/core/command-spec.js';
import { distanceM, type GeoPoint } from '../../commands/geo/sphere.js';
import { upperCase } from '../../util/letter-case.js';
import { fromUtf8, isAscii, toUtf8 } from '../arguments.js';
import { parsePoint } from '../index/field-values.js';
import { foldCase } from '../index/tokenizer.js';
import type { Meter } from './budget.js';
import {
  type CalendarTime,
  calendarTimeOf,
  daysUntil,
  formatTime,
  parseTime,
  SECONDS_PER_DAY,
} from './calendar.js';
import { exp, log, log2 } from './portable-math.js';
import { isTrue, numberOf, textOf, type Value } from './values.js';

const TIME_FORMAT_LENGTH_MAX = 1024;
const SPLIT_PARTS_MAX = 1024;

export type ExpressionFunction = readonly [
  argumentsMin: number,
  argumentsMax: number,
  call: (args: readonly Value[], budget: Meter) => Value,
];

function requireString(name: string, value: Value | undefined): string {
  if (typeof value === 'string') return value;
  throw new CommandError(`Invalid type for an argument of function '${name}': expected a string`);
}

function ofNumber(compute: (value: number) => number): ExpressionFunction {
  return [1, 1, ([value]) => compute(numberOf(value!) ?? Number.NaN)];
}

function ofText(compute: (text: string) => string): ExpressionFunction {
  return [1, 1, ([value]) => (typeof value === 'string' ? compute(value) : null)];
}

function ofTime(compute: (time: CalendarTime) => number): ExpressionFunction {
  const call = ([value]: readonly Value[]): Value => {
    const seconds = numberOf(value!) ?? -1;
    const time = seconds < 0 ? undefined : calendarTimeOf(seconds);
    return time === undefined ? null : compute(time);
  };
  return [1, 1, call];
}

/** Defines a function whose first `count` arguments are strings. It returns null if one of them is null. */
function ofStrings(
  name: string,
  count: number,
  compute: (first: string, second: string, budget: Meter) => Value,
): ExpressionFunction {
  const call = (args: readonly Value[], budget: Meter): Value =>
    args.includes(null)
      ? null
      : compute(requireString(name, args[0]), requireString(name, args.at(-1)), budget);
  return [count, count, call];
}

function upper(bytes: string): string {
  if (isAscii(bytes)) return bytes.toUpperCase();
  const text = toUtf8(bytes);
  if (!text.includes('\ufffd')) return fromUtf8(upperCase(text));
  return bytes.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
}

function countOccurrences(text: string, part: string, budget: Meter): number {
  if (part === '') return text.length + 1;
  let count = 0;
  for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + 1), count++)
    budget.work(part.length);
  return count;
}

/** A negative offset counts from the end, and a negative length omits that many bytes at the end. */
function substring([value, offset, length]: readonly Value[]): Value {
  if (value === null) return null;
  const text = requireString('substr', value);
  if (typeof offset !== 'number' || typeof length !== 'number')
    throw new CommandError("Invalid type for an argument of function 'substr': expected a number");
  const from = Math.trunc(offset) + (offset <= -1 ? text.length : 0);
  return from < 0 ? '' : text.slice(from, length <= -1 ? length : from + Math.trunc(length));
}

function format([template, ...values]: readonly Value[], budget: Meter): Value {
  let [next, length] = [0, 0];
  return requireString('format', template).replace(/%(.?)/gs, (_, letter: string) => {
    if (letter === '%') return '%';
    if (letter !== 's') throw new CommandError('Unknown format specifier passed');
    const value = values[next++];
    if (value === undefined) throw new CommandError('Not enough arguments for format');
    const text = value === null ? '(null)' : textOf(value);
    length += text.length;
    budget.checkRoom(length);
    return text;
  });
}

function split([value, separators = ',', stripped = ' ']: readonly Value[]): Value {
  if (value === null) return null;
  const text = requireString('split', value);
  const [isSeparator, isStripped] = [separators, stripped].map((set) => new Set(requireString('split', set)));
  const parts: string[] = [];
  for (let from = 0, at = 0; at <= text.length && parts.length < SPLIT_PARTS_MAX; at++) {
    if (at < text.length && !isSeparator!.has(text[at]!)) continue;
    let to = at;
    while (from < to && isStripped!.has(text[from]!)) from++;
    while (from < to && isStripped!.has(text[to - 1]!)) to--;
    if (from < to) parts.push(text.slice(from, to));
    from = at + 1;
  }
  return parts;
}

function checkTimeFormat(text: string): string {
  if (text.length > TIME_FORMAT_LENGTH_MAX) throw new CommandError('The time format is longer than 1 KiB');
  return text;
}

function timeText([value, template = '%FT%TZ']: readonly Value[]): Value {
  const text = checkTimeFormat(requireString('timefmt', template));
  const time = calendarTimeOf(numberOf(value!) ?? Number.NaN);
  return (time && formatTime(time, text)) || null;
}

/** Each of the two points is either one string or two numbers. */
function geoDistance(args: readonly Value[]): Value {
  const points: GeoPoint[] = [];
  for (let at = 0; at < args.length; at++) {
    const value = args[at]!;
    const [longitude, latitude] = (typeof value === 'string' ? parsePoint(value) : undefined) ?? [
      numberOf(value),
      numberOf(args[++at] ?? null),
    ];
    if (longitude === undefined || latitude === undefined) return Number.NaN;
    points.push({ longitude, latitude });
  }
  return points.length === 2 ? Math.round(distanceM(points[0]!, points[1]!) * 100) / 100 : Number.NaN;
}

function toNumber([value]: readonly Value[]): Value {
  const number = numberOf(value!);
  if (number === undefined) throw new CommandError('to_number: cannot convert the value to a number');
  return number;
}

export const FUNCTIONS: ReadonlyMap<string, ExpressionFunction> = new Map(
  Object.entries<ExpressionFunction>({
    exists: [1, 1, ([value]) => Number(value !== null)],
    case: [3, 3, ([condition, then, otherwise]) => (isTrue(condition!) ? then! : otherwise!)],
    to_number: [1, 1, toNumber],
    to_str: [1, 1, ([value]) => textOf(value!)],
    abs: ofNumber(Math.abs),
    ceil: ofNumber(Math.ceil),
    floor: ofNumber(Math.floor),
    exp: ofNumber(exp),
    log: ofNumber(log),
    log2: ofNumber(log2),
    sqrt: ofNumber(Math.sqrt),
    lower: ofText(foldCase),
    upper: ofText(upper),
    strlen: ofStrings('strlen', 1, (text) => text.length),
    startswith: ofStrings('startswith', 2, (text, prefix) => Number(text.startsWith(prefix))),
    contains: ofStrings('contains', 2, countOccurrences),
    substr: [3, 3, substring],
    format: [1, Number.POSITIVE_INFINITY, format],
    split: [1, 3, split],
    timefmt: [1, 2, timeText],
    parsetime: ofStrings(
      'parsetime',
      2,
      (text, template) => parseTime(text, checkTimeFormat(template)) ?? null,
    ),
    minute: ofTime(({ unix }) => unix - (unix % 60)),
    hour: ofTime(({ unix }) => unix - (unix % 3600)),
    day: ofTime(({ unix }) => unix - (unix % SECONDS_PER_DAY)),
    month: ofTime(({ year, month }) => daysUntil(year, month) * SECONDS_PER_DAY),
    year: ofTime(({ year }) => year),
    dayofweek: ofTime(({ weekday }) => weekday),
    dayofmonth: ofTime(({ day }) => day),
    dayofyear: ofTime(({ dayOfYear }) => dayOfYear),
    monthofyear: ofTime(({ month }) => month),
    geodistance: [2, 4, geoDistance],
  }),
);
