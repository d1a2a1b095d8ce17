/**
 * Latency spikes drawn in characters: a column a spike, as high as it was long, and below it how long ago that was, read downwards.
 */
import { maxOf, minOf } from '../../util/lists.js';
import type { SpikeSeries } from './node-admin.js';

const COLUMNS_MAX = 80;
const ROWS = 4;
/** The top of a column, by how much of its row it fills; what is below is full. */
const TOPS = '_o#';
const FULL = '|';

const UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
  ['s', 1],
] as const;

export function latencyGraph({ event, mostMs, spikes }: SpikeSeries, nowSeconds: number): string {
  const shown = spikes.slice(-COLUMNS_MAX);
  const lengths = shown.map(({ ms }) => ms);
  const high = maxOf(lengths);
  const low = minOf(lengths);
  const heights = lengths.map((ms) =>
    high === low ? 0 : Math.round(((ms - low) / (high - low)) * (ROWS * TOPS.length - 1)),
  );
  const rows = Array.from({ length: ROWS }, (_, fromTop) =>
    heights.map((height) => cell(height, ROWS - 1 - fromTop)).join(''),
  );
  const ages = shown.map(({ atSeconds }) => ageLabel(nowSeconds - atSeconds));
  const depth = maxOf(ages.map((label) => label.length));
  const labels = Array.from({ length: depth }, (_, at) => ages.map((label) => label[at] ?? ' ').join(''));
  const head = `${event} - high ${high} ms, low ${low} ms (all time high ${mostMs} ms)`;
  return `${[head, '-'.repeat(COLUMNS_MAX), ...rows, '', ...labels].join('\n')}\n`;
}

function cell(height: number, row: number): string {
  const own = Math.floor(height / TOPS.length);
  if (row === own) return TOPS[height % TOPS.length]!;
  return row < own ? FULL : ' ';
}

/** In the largest unit that it is one of. */
function ageLabel(seconds: number): string {
  const [unit, size] = UNITS.find(([, least]) => seconds >= least) ?? UNITS.at(-1)!;
  return `${Math.floor(Math.max(0, seconds) / size)}${unit}`;
}
