/**
 * Heat map of commands per slot over the last hour. Each row is one slot or a run of adjacent slots. A stronger color
 * means more commands.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { HeatView } from '../src/pm/dashboard/wire.js';
import { createContext, readThemeColors } from './slot-map.js';
import { useTheme } from './theme.js';
import { formatCount, formatTime } from './words.js';

const HEIGHT_MAX = 256;
const ROW_MIN = 2;
const ROW_MAX = 14;

export function HeatMap({ heat }: { readonly heat: HeatView }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useTheme();
  const [width, setWidth] = useState(0);
  const [hovered, setHovered] = useState<readonly [row: number, step: number]>();
  const { rows } = heat;
  const rowHeight = Math.max(ROW_MIN, Math.min(ROW_MAX, Math.floor(HEIGHT_MAX / Math.max(1, rows.length))));
  const steps = rows[0]?.length ?? 1;
  const stepWidth = width / steps;
  const peak = Math.max(1, ...rows.map((row) => Math.max(...row)));
  useEffect(() => {
    const container = canvas.current!.parentElement!;
    const observer = new ResizeObserver(() => setWidth(container.clientWidth));
    observer.observe(container);
    return () => observer.disconnect();
  }, []);
  // Redraw when the theme changes, because the colors differ.
  useEffect(() => {
    const context = createContext(canvas.current!, width, rows.length * rowHeight);
    const { blue, background } = readThemeColors(canvas.current!);
    rows.forEach((row, y) => {
      row.forEach((commands, x) => {
        context.globalAlpha = 1;
        context.fillStyle = background!;
        context.fillRect(x * stepWidth, y * rowHeight, stepWidth, rowHeight - 1);
        if (commands === 0) return;
        // Use a square-root scale, so that moderate load remains distinguishable from low load.
        context.globalAlpha = 0.15 + 0.85 * Math.sqrt(commands / peak);
        context.fillStyle = blue!;
        context.fillRect(x * stepWidth, y * rowHeight, stepWidth, rowHeight - 1);
      });
    });
  }, [heat, width, theme]);
  const onMouseMove = ({ offsetX, offsetY }: MouseEvent): void => {
    const [row, step] = [Math.floor(offsetY / rowHeight), Math.floor(offsetX / stepWidth)];
    setHovered(row < rows.length && step < steps ? [row, step] : undefined);
  };
  return (
    <div class="heat">
      <p>{hovered === undefined ? describeHottest(heat) : cellText(heat, ...hovered)}</p>
      <div>
        <canvas
          ref={canvas}
          role="img"
          aria-label={`Commands by slot, last hour. ${describeHottest(heat)}`}
          onMouseMove={onMouseMove}
          onMouseLeave={() => setHovered(undefined)}
        />
      </div>
      <p class="scale">
        <span>1 hour ago</span>
        <span>now</span>
      </p>
    </div>
  );
}

function slotsText({ slotsPerRow }: HeatView, row: number): string {
  return slotsPerRow === 1 ? `slot ${row}` : `slots ${row * slotsPerRow} to ${(row + 1) * slotsPerRow - 1}`;
}

function cellText(heat: HeatView, row: number, step: number): string {
  const { rows, stepMs, endMs } = heat;
  const atMs = endMs - (rows[row]!.length - 1 - step) * stepMs;
  return `${slotsText(heat, row)}, about ${formatTime(atMs)}: ${formatCount((rows[row]![step]! * 1000) / stepMs)} commands/s`;
}

/** Describes the busiest slots of the last two steps, the second of which is still incomplete. */
function describeHottest(heat: HeatView): string {
  const loads = heat.rows.map(
    (row, at) => [row.slice(-2).reduce((sum, value) => sum + value, 0), at] as const,
  );
  const top = loads.filter(([load]) => load > 0).sort(([a], [b]) => b - a);
  if (top.length === 0) return 'No commands in the last minute.';
  return `Hottest in the last minute: ${top
    .slice(0, 3)
    .map(
      ([load, row]) =>
        `${slotsText(heat, row)} (${formatCount(load)} ${load === 1 ? 'command' : 'commands'})`,
    )
    .join(', ')}.`;
}
