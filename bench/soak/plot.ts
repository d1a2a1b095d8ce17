/** Renders time series as a column of small SVG charts. */
import { escapeXml } from '../svg.js';

export interface Chart {
  readonly title: string;
  readonly unit: string;
  /** Colors are assigned in order. Each point is [minutes, value]. */
  readonly series: readonly {
    readonly name: string;
    readonly points: readonly (readonly [number, number])[];
  }[];
}

const WIDTH = 860;
const HEIGHT = 130;
const LEFT = 70;
const RIGHT = 20;
const TITLE = 24;
const GAP = 22;
const HEADER = 40;
const COLORS = ['#1f6fb2', '#c4561a', '#3f8f4f', '#8a5ab0', '#777777'];
const POINTS_MAX = 600;
const LINES = 4;

export function renderSvg(heading: string, charts: readonly Chart[]): string {
  const height = HEADER + charts.length * (TITLE + HEIGHT + GAP) + 10;
  const minutes = Math.max(
    1,
    ...charts.flatMap(({ series }) => series.flatMap(({ points }) => points.map(([at]) => at))),
  );
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="11">`,
    `<rect width="${WIDTH}" height="${height}" fill="#ffffff"/>`,
    `<text x="${LEFT}" y="18" font-size="14">${escapeXml(heading)}</text>`,
    legend(charts[0]),
  ];
  charts.forEach((chart, at) => {
    parts.push(renderChart(chart, HEADER + at * (TITLE + HEIGHT + GAP), minutes));
  });
  return `${parts.join('\n')}\n</svg>\n`;
}

function legend(chart: Chart | undefined): string {
  const names = chart?.series.map(({ name }, at) => {
    const x = LEFT + at * 90;
    return `<text x="${x}" y="34" fill="${COLORS[at % COLORS.length]}">${escapeXml(name)}</text>`;
  });
  return names?.join('') ?? '';
}

function renderChart({ title, unit, series }: Chart, top: number, minutes: number): string {
  const max = Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value)));
  const limit = roundUpAxis(max);
  const x = (at: number): number => LEFT + (at / minutes) * (WIDTH - LEFT - RIGHT);
  const y = (value: number): number => top + TITLE + HEIGHT * (1 - value / limit);
  const parts = [
    `<text x="${LEFT}" y="${top + 16}" font-weight="bold">${escapeXml(title)} (${escapeXml(unit)})</text>`,
  ];
  for (let line = 0; line <= LINES; line++) {
    const value = (limit * line) / LINES;
    parts.push(
      `<path d="M${LEFT} ${y(value).toFixed(1)}H${WIDTH - RIGHT}" stroke="#dddddd" fill="none"/>`,
      `<text x="${LEFT - 6}" y="${(y(value) + 4).toFixed(1)}" text-anchor="end" fill="#555555">${formatLabel(value)}</text>`,
    );
  }
  for (let mark = 0; mark <= 6; mark++) {
    const at = (minutes * mark) / 6;
    const text = `<text x="${x(at).toFixed(1)}" y="${top + TITLE + HEIGHT + 14}" text-anchor="middle" fill="#555555">`;
    parts.push(`${text}${formatLabel(at)} min</text>`);
  }
  series.forEach(({ points }, at) => {
    const path = downsample(points).map(([when, value]) => `${x(when).toFixed(1)} ${y(value).toFixed(1)}`);
    if (path.length === 0) return;
    parts.push(
      `<path d="M${path.join('L')}" stroke="${COLORS[at % COLORS.length]}" fill="none" stroke-width="1.2"/>`,
    );
  });
  return parts.join('\n');
}

function downsample<T>(points: readonly T[]): readonly T[] {
  const step = Math.ceil(points.length / POINTS_MAX);
  return step <= 1 ? points : points.filter((_, at) => at % step === 0);
}

/** Rounds up to a convenient axis limit. */
function roundUpAxis(value: number): number {
  if (!(value > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].map((factor) => factor * power).find((limit) => limit >= value)!;
}

function formatLabel(value: number): string {
  return String(Number(value.toPrecision(3)));
}
