/**
 * A node's copies of a table's slots, a square each, all nodes in the same order: filled where it leads, and by their shape where something is
 * not as it should be. Drawn, because a table may have thousands.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { CopyRow, SlotRow } from '../src/pm/board/wire.js';
import { useTheme } from './theme.js';
import { many } from './words.js';

export interface NodeCopies {
  readonly nodeId: number;
  readonly name: string;
  readonly slots: readonly SlotRow[];
}

type Drawing = CanvasRenderingContext2D;

const GAP = 2;

/** Large enough for their numbers while there are few. */
function sizeOf(slots: number): number {
  return slots <= 64 ? 22 : slots <= 512 ? 12 : slots <= 4096 ? 8 : 5;
}

export function SlotMap({ nodeId, name, slots }: NodeCopies) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useTheme();
  const [pointed, setPointed] = useState<number>();
  const [width, setWidth] = useState(0);
  const size = sizeOf(slots.length) + GAP;
  const columns = Math.max(1, Math.min(slots.length, Math.floor(width / size)));
  const rows = Math.ceil(slots.length / columns);
  useEffect(() => {
    const place = canvas.current!.parentElement!;
    const sized = new ResizeObserver(() => setWidth(place.clientWidth));
    sized.observe(place);
    return () => sized.disconnect();
  }, []);
  // Another theme has other colours.
  useEffect(() => {
    const drawing = sharp(canvas.current!, columns * size, rows * size);
    const colors = colorsOf(canvas.current!);
    slots.forEach((slot, at) => {
      const copy = slot.copies.find((one) => one.nodeId === nodeId);
      const [x, y] = [(at % columns) * size, Math.floor(at / columns) * size];
      drawCopy(
        drawing,
        colors,
        { x, y, size: size - GAP, number: at, isLeader: slot.leader === nodeId },
        copy,
      );
    });
  }, [slots, columns, size, theme]);
  const point = ({ offsetX, offsetY }: MouseEvent): void => {
    const slot = Math.floor(offsetY / size) * columns + Math.floor(offsetX / size);
    setPointed(slot < slots.length ? slot : undefined);
  };
  const leads = slots.filter(({ leader }) => leader === nodeId).length;
  const copies = slots.filter((slot) => slot.copies.some((copy) => copy.nodeId === nodeId)).length;
  const summary = `leads ${leads}, has ${many(copies, 'copy', 'copies')}`;
  return (
    <div class="slot-map">
      <h3>
        {name}{' '}
        <small>
          {pointed === undefined ? summary : `slot ${pointed}: ${copyText(slots[pointed], nodeId)}`}
        </small>
      </h3>
      <div>
        <canvas
          ref={canvas}
          role="img"
          aria-label={`${name} ${summary}`}
          onMouseMove={point}
          onMouseLeave={() => setPointed(undefined)}
        />
      </div>
    </div>
  );
}

function copyText(slot: SlotRow | undefined, nodeId: number): string {
  const copy = slot?.copies.find((one) => one.nodeId === nodeId);
  if (slot === undefined || copy === undefined) return 'no copy here';
  if (slot.leader === nodeId) return 'leads it';
  return `${stateText(copy)}${copy.lag > 0 ? `, ${many(copy.lag, 'entry', 'entries')} behind` : ''}`;
}

export function stateText({ state }: CopyRow): string {
  return {
    here: 'follows',
    coming: 'gets its copy',
    leaving: 'gives its copy away',
    missing: 'is down',
    damaged: 'has a damaged copy',
    unreachable: 'is unreachable from the leader',
    lagging: 'lags behind the leader',
  }[state];
}

/** A drawing whose units are CSS pixels, sharp on any screen. */
export function sharp(canvas: HTMLCanvasElement, width: number, height: number): Drawing {
  const scale = window.devicePixelRatio;
  canvas.width = Math.ceil(width * scale);
  canvas.height = Math.ceil(height * scale);
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const drawing = canvas.getContext('2d')!;
  drawing.scale(scale, scale);
  return drawing;
}

interface Colors {
  readonly [name: string]: string;
}

export function colorsOf(element: HTMLElement): Colors {
  const style = getComputedStyle(element);
  const names = ['blue', 'soft', 'line', 'text', 'paper', 'ground', 'orange', 'red', 'dim'];
  return Object.fromEntries(names.map((name) => [name, style.getPropertyValue(`--${name}`)]));
}

interface Cell {
  readonly x: number;
  readonly y: number;
  readonly size: number;
  readonly number: number;
  readonly isLeader: boolean;
}

function drawCopy(drawing: Drawing, colors: Colors, cell: Cell, copy: CopyRow | undefined): void {
  const { x, y, size, isLeader } = cell;
  drawing.lineWidth = size > 10 ? 2 : 1;
  if (copy === undefined) {
    drawing.strokeStyle = colors.line!;
    drawing.strokeRect(x + 1, y + 1, size - 2, size - 2);
  } else if (copy.state === 'here') {
    drawing.fillStyle = isLeader ? colors.blue! : colors.soft!;
    drawing.fillRect(x, y, size, size);
    // Behind the leader: a corner is missing.
    if (copy.lag > 0 && !isLeader) corner(drawing, colors.orange!, cell);
  } else if (copy.state === 'coming' || copy.state === 'leaving') {
    drawing.strokeStyle = colors.orange!;
    drawing.strokeRect(x + 1, y + 1, size - 2, size - 2);
    // Filled from below while it comes, from above while it goes.
    drawing.fillStyle = colors.orange!;
    drawing.fillRect(x, copy.state === 'coming' ? y + size / 2 : y, size, size / 2);
  } else {
    cross(drawing, colors.red!, cell);
  }
  if (size >= 20) number(drawing, isLeader ? colors.paper! : colors.text!, cell);
}

function corner(drawing: Drawing, color: string, { x, y, size }: Cell): void {
  drawing.fillStyle = color;
  drawing.beginPath();
  drawing.moveTo(x + size, y);
  drawing.lineTo(x + size, y + size / 2);
  drawing.lineTo(x + size / 2, y);
  drawing.fill();
}

function cross(drawing: Drawing, color: string, { x, y, size }: Cell): void {
  drawing.strokeStyle = color;
  drawing.strokeRect(x + 1, y + 1, size - 2, size - 2);
  drawing.beginPath();
  drawing.moveTo(x + 1, y + 1);
  drawing.lineTo(x + size - 1, y + size - 1);
  drawing.moveTo(x + size - 1, y + 1);
  drawing.lineTo(x + 1, y + size - 1);
  drawing.stroke();
}

function number(drawing: Drawing, color: string, cell: Cell): void {
  drawing.fillStyle = color;
  drawing.font = '10px system-ui, sans-serif';
  drawing.textAlign = 'center';
  drawing.textBaseline = 'middle';
  drawing.fillText(`${cell.number}`, cell.x + cell.size / 2, cell.y + cell.size / 2 + 0.5);
}
