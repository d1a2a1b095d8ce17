/**
 * Draws the ASCII chart of LATENCY GRAPH. Each spike is one column whose height shows its duration. The
 * spike's age is written vertically below the column.
 */
import { maxOf, minOf } from '../../util/lists.js';
import type { SpikeSeries } from './node-admin.js';

const COLUMNS_MAX = 80;
const ROWS = 4;
/**
 * The characters for the top of a column, by how much of the top row it fills. The rows below it are drawn
 * with `FULL`.
 */
const TOP_CHARACTERS = '_o#';
const FULL = '|';

const UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
  ['s', 1],
] as const;

export function latencyGraph({ event, maxMs, spikes }: SpikeSeries, nowSeconds: number): string {
  const recent = spikes.slice(-COLUMNS_MAX);
  const durations = recent.map(({ ms }) => ms);
  const high = maxOf(durations);
  const low = minOf(durations);
  const heights = durations.map((ms) =>
    high === low ? 0 : Math.round(((ms - low) / (high - low)) * (ROWS * TOP_CHARACTERS.length - 1)),
  );
  const rows = Array.from({ length: ROWS }, (_, fromTop) =>
    heights.map((height) => cell(height, ROWS - 1 - fromTop)).join(''),
  );
  const ages = recent.map(({ atSeconds }) => ageLabel(nowSeconds - atSeconds));
  const depth = maxOf(ages.map((label) => label.length));
  const labels = Array.from({ length: depth }, (_, at) => ages.map((label) => label[at] ?? ' ').join(''));
  const header = `${event} - high ${high} ms, low ${low} ms (all time high ${maxMs} ms)`;
  return `${[header, '-'.repeat(COLUMNS_MAX), ...rows, '', ...labels].join('\n')}\n`;
}

function cell(height: number, row: number): string {
  const topRow = Math.floor(height / TOP_CHARACTERS.length);
  if (row === topRow) return TOP_CHARACTERS[height % TOP_CHARACTERS.length]!;
  return row < topRow ? FULL : ' ';
}

/** Formats an age in the largest unit of which it has at least one. */
function ageLabel(seconds: number): string {
  const [unit, size] = UNITS.find(([, unitSeconds]) => seconds >= unitSeconds) ?? UNITS.at(-1)!;
  return `${Math.floor(Math.max(0, seconds) / size)}${unit}`;
}
