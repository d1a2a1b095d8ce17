/** Shorthand for writing histories in tests. */
import {
  buildHistory,
  type History,
  type HistoryEvent,
  NEMESIS_PROCESS,
  type Value,
} from '../../jepsen-style/history.js';

type Type = HistoryEvent['type'];

/** One event. Its `seq` is its position among the arguments of `history`. */
export type EventSpec = readonly [
  process: number,
  type: Type,
  f: string,
  key: string,
  value: Value,
  node?: number,
];

export function history(...lines: readonly EventSpec[]): History {
  return buildHistory(
    lines.map(([process, type, f, key, value, node = 1], seq) => ({
      seq,
      process,
      type,
      f,
      key,
      value,
      t: seq,
      node,
    })),
  );
}

export const faultEvent: EventSpec = [NEMESIS_PROCESS, 'info', 'strike', '', 'kill-leader node-1'];
