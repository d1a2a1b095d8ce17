/**
 * Line charts and sparklines of the last hour, with text alternatives for screen readers.
 */
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import type { Chart } from '../src/pm/dashboard/wire.js';
import { stepTimes } from './hour.js';
import { useTheme } from './theme.js';

export interface Line {
  readonly name: string;
  readonly values: readonly number[];
  /** Name of a CSS custom property. */
  readonly color: string;
  /** Dash pattern, so that lines can be distinguished without color. */
  readonly dash?: number[];
}

interface Props {
  readonly title: string;
  readonly hour: Chart;
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  readonly isLogarithmic?: boolean;
}

const HEIGHT = 150;
const HOUR_SECONDS = 3600;
const SPAN_SECONDS_MIN = 300;
/** Synchronizes the cursors of all charts. */
const CURSOR = { sync: { key: 'hour' }, drag: { x: false, y: false }, points: { size: 6 } };

export function LineChart({ title, hour, lines, format, isLogarithmic = false }: Props) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const theme = useTheme();
  // The names and colors of the lines never change. Their values are updated by the next effect.
  useEffect(() => {
    const element = container.current!;
    const color = (name: string): string => getComputedStyle(element).getPropertyValue(name);
    const axis = {
      stroke: color('--dim'),
      grid: { stroke: color('--line'), width: 1 },
      ticks: { show: false },
    };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        cursor: CURSOR,
        scales: {
          // Zoom in while a new cluster has only a few minutes of data.
          x: {
            range: (_plot, min, max) => [
              Math.max(max - HOUR_SECONDS, Math.min(min, max - SPAN_SECONDS_MIN)),
              max,
            ],
          },
          y: isLogarithmic ? { distr: 3 } : { range: (_plot, _min, max) => [0, Math.max(max * 1.1, 1)] },
        },
        axes: [
          { ...axis, size: 28, values: (_plot, seconds) => seconds.map(formatTick) },
          {
            ...axis,
            size: 64,
            values: (_plot, values) => values.map((value) => (value ? format(value) : '')),
            ...(isLogarithmic && { filter: powersOfTen, grid: { ...axis.grid, filter: powersOfTen } }),
          },
        ],
        series: [
          {
            label: 'Time',
            value: (_plot, seconds) => (seconds ? new Date(seconds * 1000).toLocaleTimeString('en-GB') : '–'),
          },
          ...lines.map((line) => ({
            label: line.dash ? `${line.name} (dashed)` : line.name,
            stroke: color(line.color),
            width: 1.5,
            ...(line.dash && { dash: line.dash }),
            value: (_plot: uPlot, value: number | null) => (value === null ? '–' : format(value)),
          })),
        ],
      },
      toPlotData(hour, lines, isLogarithmic),
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [theme]);
  useEffect(() => plot.current?.setData(toPlotData(hour, lines, isLogarithmic)), [hour]);
  const now = lines.map(({ name, values }) => `${name} ${format(values.at(-1) ?? 0)}`).join(', ');
  return (
    <figure class="chart">
      <figcaption>{title}</figcaption>
      <div ref={container} role="img" aria-label={`${title}, last hour. Now: ${now}`} />
    </figure>
  );
}

/** Converts the lines to uPlot's format. Zeros become gaps on a logarithmic scale, which cannot show them. */
function toPlotData(hour: Chart, lines: readonly Line[], isLogarithmic: boolean): uPlot.AlignedData {
  const values = lines.map((line) =>
    line.values.map((value) => (isLogarithmic && value <= 0 ? null : value)),
  );
  return [stepTimes(hour), ...values];
}

function powersOfTen(_plot: uPlot, splits: number[]): (number | null)[] {
  return splits.map((value) => (Math.abs(Math.log10(value) % 1) < 1e-6 ? value : null));
}

function formatTick(seconds: number): string {
  return new Date(seconds * 1000).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
}

const SPARK = { width: 120, height: 22 };

/** A sparkline whose vertical axis runs from 0 to `max`. */
export function Sparkline({
  values,
  max,
  label,
}: {
  readonly values: readonly number[];
  readonly max: number;
  readonly label: string;
}) {
  const { width, height } = SPARK;
  const points = downsample(values, width / 2);
  const step = width / Math.max(1, points.length - 1);
  const line = points.map((value, at) => {
    const y = height - 1 - (Math.min(value, max) / max) * (height - 2);
    return `${(at * step).toFixed(1)},${y.toFixed(1)}`;
  });
  return (
    <svg
      class="spark"
      width={width}
      height={height}
      viewBox={`0 0 ${width} ${height}`}
      role="img"
      aria-label={label}
    >
      <polyline points={line.join(' ')} />
    </svg>
  );
}

/** Reduces `values` to at most `max` points by averaging. */
function downsample(values: readonly number[], max: number): readonly number[] {
  const size = Math.ceil(values.length / max);
  if (size <= 1) return values;
  const buckets = Math.floor(values.length / size);
  return Array.from({ length: buckets }, (_, bucket) => {
    const end = values.length - (buckets - 1 - bucket) * size;
    return values.slice(end - size, end).reduce((sum, value) => sum + value, 0) / size;
  });
}
