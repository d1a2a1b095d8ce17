/**
 * Small UI components that several pages share.
 */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { OperationRow } from '../src/pm/dashboard/wire.js';
import { formatDateTime, plural } from './words.js';

export function Panel({
  title,
  aside,
  children,
}: {
  readonly title: string;
  readonly aside?: ComponentChildren;
  readonly children: ComponentChildren;
}) {
  return (
    <section class="panel" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

export function Tile({
  name,
  value,
  children,
}: {
  readonly name: string;
  readonly value: string;
  readonly children: ComponentChildren;
}) {
  return (
    <div class="tile">
      <h2>{name}</h2>
      <strong>{value}</strong>
      <p>{children}</p>
    </div>
  );
}

/**
 * A responsive table. On a phone, each row becomes a card whose cells are labeled with their column names (see
 * board.css).
 */
export function Table({ children }: { readonly children: ComponentChildren }) {
  const table = useRef<HTMLTableElement>(null);
  useLayoutEffect(() => {
    const { tHead, tBodies } = table.current!;
    const names = [...tHead!.rows[0]!.cells].map((cell) => cell.textContent ?? '');
    for (const row of tBodies[0]!.rows)
      for (const [at, cell] of [...row.cells].entries()) cell.dataset.name = names[at];
  });
  return (
    <div class="scroll">
      <table ref={table} class="cards">
        {children}
      </table>
    </div>
  );
}

/** A meter is highlighted at or above this value, in thousandths. */
const HIGH_THRESHOLD = 850;

/** A bar with a text label. `value` is in thousandths. */
export function Meter({ value, text }: { readonly value: number; readonly text: string }) {
  return (
    <span class={value >= HIGH_THRESHOLD ? 'meter full' : 'meter'}>
      <span class="bar" aria-hidden="true">
        <i style={{ width: `${Math.min(100, value / 10)}%` }} />
      </span>
      <span>{text}</span>
    </span>
  );
}

export function Operation({
  operation,
  children,
}: {
  readonly operation: OperationRow;
  readonly children?: ComponentChildren;
}) {
  const { id, state, text, copies, copiesLeft, startedAtMs, endedAtMs } = operation;
  const done = Math.max(0, copies - copiesLeft);
  const isRunning = state === 'running';
  return (
    <div class="operation" data-operation={id}>
      <span>
        <b>{text}</b>
        <small>
          operation {id}, started {formatDateTime(startedAtMs)}
          {!isRunning && `, ${state} ${formatDateTime(endedAtMs)}`}
        </small>
      </span>
      {isRunning && (
        <span class="progress">
          <progress max={Math.max(1, copies)} value={done} aria-label={text} />
          {done} of {plural(copies, 'replica')} moved{formatTimeLeft(done, copiesLeft, startedAtMs)}
        </span>
      )}
      {children}
    </div>
  );
}

function formatTimeLeft(done: number, left: number, startedAtMs: number): string {
  if (done === 0 || left === 0) return '';
  const seconds = Math.round(((Date.now() - startedAtMs) / 1000) * (left / done));
  return `, about ${seconds < 90 ? `${seconds} s` : `${Math.round(seconds / 60)} min`} left`;
}

export function Select<Value extends string | number>({
  label,
  value,
  options,
  onChange,
}: {
  readonly label: string;
  readonly value: Value;
  readonly options: readonly (readonly [value: Value, text: string])[];
  readonly onChange: (value: Value) => void;
}) {
  return (
    <label class="choice">
      {label}{' '}
      <select
        value={value}
        onChange={({ currentTarget }) => onChange(options[currentTarget.selectedIndex]![0])}
      >
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
