/**
 * Run marks let peers notice that a node's disk was rolled back (node/identity/run-history.ts).
 *
 * A node sends each new mark to the peers that dialed it, on the response stream of their Control call. A peer repeats the last mark that it has
 * seen in each greeting, so the node can compare that mark with its own disk before it receives any vote request.
 */
import type { Boot } from '../../cluster/topology.js';
import type { NodeId } from './transport.js';

/** A point in the life of a data directory: one start, and a counter that grows while that process writes. */
export interface RunMark extends Boot {
  readonly tick: number;
}

/** The part of the node's run history that the transport needs. */
export interface RunMarks {
  /** This node's newest durable mark. */
  readonly own: RunMark | undefined;
  /** Set by the transport; called when `own` has changed. */
  onAdvance: () => void;
  lastSeen(peer: NodeId): RunMark | undefined;
  recordSeen(peer: NodeId, mark: RunMark): void;
  /** Called with the last mark of this node that `peer` has seen. */
  checkOwn(peer: NodeId, mark: RunMark): void;
}

export function formatRunMark({ number, id, tick }: RunMark): string {
  return `${number}.${id}.${tick}`;
}

export function parseRunMark(text: string): RunMark | undefined {
  const [, number, id, tick] = /^(\d{1,15})\.([0-9a-f]{1,32})\.(\d{1,15})$/.exec(text) ?? [];
  return id === undefined ? undefined : { number: Number(number), id, tick: Number(tick) };
}
