/**
 * Decides which pipelined reads are sent through the log like writes.
 *
 * A read's reply exists only on the leader. If it is lost after the session's next write has been committed, the
 * read cannot be repeated in order. A session therefore never has reads and writes in flight to a remote leader
 * at the same time (docs/internals/failover.md). To spare a mixed pipeline one commit for every switch between
 * the two, a short run of reads between two writes is logged, which makes its replies recoverable. The leader
 * declines those whose replies would be large (`node/replicas/read-vetting.ts`).
 */
import type { RouteRequest } from './route.js';

/** A longer run of reads costs more to log than one additional commit does. */
const LOGGED_READS_MAX = 64;

export interface WaitingRequest {
  readonly source: RouteRequest;
}

/** Returns true if the queue starts with reads that may be logged, followed by a write. */
export function startsWithReadsToLog(queue: readonly WaitingRequest[]): boolean {
  for (let at = 0; at < queue.length && at <= LOGGED_READS_MAX; at++)
    if (queue[at]!.source.kind === 'write') return queue.slice(0, at).every(mayBeLogged);
  return false;
}

function mayBeLogged({ source }: WaitingRequest): boolean {
  const { spec } = source;
  if (spec === undefined || source.allowFollowerRead || spec.policy?.request === 'all_shards') return false;
  // The leader's trial run must predict the read's cost, so that cost may depend only on the declared keys.
  return (
    spec.flags.includes('fast') || (spec.keys !== undefined && spec.scripts === undefined && !spec.isRandom)
  );
}
