/**
 * Decides which pipelined reads are sent through the log like writes.
 *
 * A read's reply exists only on the leader. If it is lost after the session's next write has been committed, the
 * read cannot be repeated in order. A session therefore never has reads and writes in flight to a remote leader
 * at the same time (docs/internals/failover.md). To spare a mixed pipeline one commit for every switch between
 * the two, a short run of cheap reads between two writes is logged, which makes its replies recoverable.
 */
import type { RouteRequest } from './route.js';

/** A longer run of reads costs more to log than one additional commit does. */
const LOGGED_READS_MAX = 64;

export interface WaitingRequest {
  readonly source: RouteRequest;
  /** Set if the session's client uses client tracking, for which only real reads register their keys. */
  readonly trackingNodeId: number | undefined;
}

/** Returns true if the queue starts with reads that may be logged, followed by a write. */
export function startsWithReadsToLog(queue: readonly WaitingRequest[]): boolean {
  for (let at = 0; at < queue.length && at <= LOGGED_READS_MAX; at++)
    if (queue[at]!.source.kind === 'write') return mayAllBeLogged(queue, at);
  return false;
}

/**
 * Every replica executes a logged read, and none can reject it for the size of its reply. Only Redis' `@fast`
 * commands qualify, because they do not read whole collections.
 */
function mayAllBeLogged(queue: readonly WaitingRequest[], count: number): boolean {
  for (let at = 0; at < count; at++) {
    const { source, trackingNodeId } = queue[at]!;
    const spec = source.command?.spec;
    if (spec === undefined || source.allowFollowerRead || trackingNodeId !== undefined) return false;
    if (!spec.flags.includes('fast') || spec.policy?.request === 'all_shards') return false;
  }
  return true;
}
