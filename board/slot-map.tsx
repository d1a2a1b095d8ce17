/**
 * The slot map: one square per slot of a table, showing the state of a node's replica. All nodes use the same
 * slot order. Leaders are filled, and abnormal states have their own shapes. The map is drawn on a canvas
 * because a table may have thousands of slots.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ReplicaRow, SlotRow } from '../src/pm/dashboard/wire.js';
import { useTheme } from './theme.js';
import { plural } from './words.js';

export interface SlotMapProps {
  readonly nodeId: number;
  readonly name: string;
  readonly slots: readonly SlotRow[];
}

type Context = CanvasRenderingContext2D;

const GAP = 2;

/**
 * Returns the size of a square in pixels. With few slots, squares are large enough to show the slot number.
 */
function squareSize(slots: number): number {
  return slots <= 64 ? 22 : slots <= 512 ? 12 : slots <= 4096 ? 8 : 5;
}

export function SlotMap({ nodeId, name, slots }: SlotMapProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useTheme();
  const [hovered, setHovered] = useState<number>();
  const [width, setWidth] = useState(0);
  const size = squareSize(slots.length) + GAP;
  const columns = Math.max(1, Math.min(slots.length, Math.floor(width / size)));
  const rows = Math.ceil(slots.length / columns);
  useEffect(() => {
    const container = canvas.current!.parentElement!;
    const observer = new ResizeObserver(() => setWidth(container.clientWidth));
    observer.observe(container);
    return () => observer.disconnect();
  }, []);
  // Redraw when the theme changes, because the colors differ.
  useEffect(() => {
    const context = createContext(canvas.current!, columns * size, rows * size);
    const colors = readThemeColors(canvas.current!);
    slots.forEach((slot, at) => {
      const replica = slot.copies.find((candidate) => candidate.nodeId === nodeId);
      const [x, y] = [(at % columns) * size, Math.floor(at / columns) * size];
      drawReplica(
        context,
        colors,
        { x, y, size: size - GAP, number: at, isLeader: slot.leader === nodeId },
        replica,
      );
    });
  }, [slots, columns, size, theme]);
  const onMouseMove = ({ offsetX, offsetY }: MouseEvent): void => {
    const slot = Math.floor(offsetY / size) * columns + Math.floor(offsetX / size);
    setHovered(slot < slots.length ? slot : undefined);
  };
  const leaderCount = slots.filter(({ leader }) => leader === nodeId).length;
  const replicaCount = slots.filter((slot) =>
    slot.copies.some((replica) => replica.nodeId === nodeId),
  ).length;
  const summary = `${plural(leaderCount, 'leader')}, ${plural(replicaCount, 'replica')}`;
  return (
    <div class="slot-map">
      <h3>
        {name}{' '}
        <small>
          {hovered === undefined ? summary : `slot ${hovered}: ${describeReplica(slots[hovered], nodeId)}`}
        </small>
      </h3>
      <div>
        <canvas
          ref={canvas}
          role="img"
          aria-label={`${name}: ${summary}`}
          onMouseMove={onMouseMove}
          onMouseLeave={() => setHovered(undefined)}
        />
      </div>
    </div>
  );
}

function describeReplica(slot: SlotRow | undefined, nodeId: number): string {
  const replica = slot?.copies.find((candidate) => candidate.nodeId === nodeId);
  if (slot === undefined || replica === undefined) return 'no replica on this node';
  if (slot.leader === nodeId) return 'leader';
  return `${stateLabel(replica)}${replica.lag > 0 ? `, ${plural(replica.lag, 'entry', 'entries')} behind` : ''}`;
}

export function stateLabel({ state }: ReplicaRow): string {
  return {
    here: 'follower',
    coming: 'being added',
    leaving: 'being removed',
    missing: 'node down',
    damaged: 'corrupt',
    unreachable: 'unreachable from the leader',
    lagging: 'lagging',
  }[state];
}

/**
 * Resizes the canvas and returns a context that is scaled to CSS pixels, so that it is sharp on high-DPI
 * screens.
 */
export function createContext(canvas: HTMLCanvasElement, width: number, height: number): Context {
  const scale = window.devicePixelRatio;
  canvas.width = Math.ceil(width * scale);
  canvas.height = Math.ceil(height * scale);
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const context = canvas.getContext('2d')!;
  context.scale(scale, scale);
  return context;
}

interface Colors {
  readonly [name: string]: string;
}

export function readThemeColors(element: HTMLElement): Colors {
  const style = getComputedStyle(element);
  const names = ['blue', 'soft', 'line', 'text', 'surface', 'background', 'orange', 'red', 'dim'];
  return Object.fromEntries(names.map((name) => [name, style.getPropertyValue(`--${name}`)]));
}

interface Cell {
  readonly x: number;
  readonly y: number;
  readonly size: number;
  readonly number: number;
  readonly isLeader: boolean;
}

function drawReplica(context: Context, colors: Colors, cell: Cell, replica: ReplicaRow | undefined): void {
  const { x, y, size, isLeader } = cell;
  context.lineWidth = size > 10 ? 2 : 1;
  if (replica === undefined) {
    context.strokeStyle = colors.line!;
    context.strokeRect(x + 1, y + 1, size - 2, size - 2);
  } else if (replica.state === 'here') {
    context.fillStyle = isLeader ? colors.blue! : colors.soft!;
    context.fillRect(x, y, size, size);
    // Mark a corner if the follower is behind the leader.
    if (replica.lag > 0 && !isLeader) drawCorner(context, colors.orange!, cell);
  } else if (replica.state === 'coming' || replica.state === 'leaving') {
    context.strokeStyle = colors.orange!;
    context.strokeRect(x + 1, y + 1, size - 2, size - 2);
    // Fill the bottom half while the replica is being added, and the top half while it is being removed.
    context.fillStyle = colors.orange!;
    context.fillRect(x, replica.state === 'coming' ? y + size / 2 : y, size, size / 2);
  } else {
    drawCross(context, colors.red!, cell);
  }
  if (size >= 20) drawSlotNumber(context, isLeader ? colors.surface! : colors.text!, cell);
}

function drawCorner(context: Context, color: string, { x, y, size }: Cell): void {
  context.fillStyle = color;
  context.beginPath();
  context.moveTo(x + size, y);
  context.lineTo(x + size, y + size / 2);
  context.lineTo(x + size / 2, y);
  context.fill();
}

function drawCross(context: Context, color: string, { x, y, size }: Cell): void {
  context.strokeStyle = color;
  context.strokeRect(x + 1, y + 1, size - 2, size - 2);
  context.beginPath();
  context.moveTo(x + 1, y + 1);
  context.lineTo(x + size - 1, y + size - 1);
  context.moveTo(x + size - 1, y + 1);
  context.lineTo(x + 1, y + size - 1);
  context.stroke();
}

function drawSlotNumber(context: Context, color: string, cell: Cell): void {
  context.fillStyle = color;
  context.font = '10px system-ui, sans-serif';
  context.textAlign = 'center';
  context.textBaseline = 'middle';
  context.fillText(`${cell.number}`, cell.x + cell.size / 2, cell.y + cell.size / 2 + 0.5);
}
