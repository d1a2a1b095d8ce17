/**
 * Disk rollback detection, as seen by the peer transport. A run mark is a durable, increasing version of a
 * node's data directory (`node/identity/run-history.ts`). If a peer has seen a later mark than the one on the
 * node's disk, the disk was rolled back.
 *
 * A node sends each new mark to the peers that dialed it, on the response stream of their Control call. In
 * every handshake, a peer echoes the last mark that it has seen. The node can therefore compare that mark
 * with its disk before it receives any vote request.
 */
import type { Boot } from '../../cluster/topology.js';
import type { NodeId } from './transport.js';

/**
 * A point in the history of a data directory: a boot (process start), and a counter that increases while that
 * process writes.
 */
export interface RunMark extends Boot {
  readonly tick: number;
}

/** The part of the node's run history that the transport needs. */
export interface RunMarks {
  /** This node's latest durable mark. */
  readonly own: RunMark | undefined;
  /** Called when `own` has changed. Set by the transport. */
  onAdvance: () => void;
  lastSeen(peer: NodeId): RunMark | undefined;
  recordSeen(peer: NodeId, mark: RunMark): void;
  /** Checks this node's history against the last of its marks that `peer` has seen. */
  checkOwn(peer: NodeId, mark: RunMark): void;
}

export function formatRunMark({ number, id, tick }: RunMark): string {
  return `${number}.${id}.${tick}`;
}

export function parseRunMark(text: string): RunMark | undefined {
  const [, number, id, tick] = /^(\d{1,15})\.([0-9a-f]{1,32})\.(\d{1,15})$/.exec(text) ?? [];
  return id === undefined ? undefined : { number: Number(number), id, tick: Number(tick) };
}
