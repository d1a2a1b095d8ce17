/**
 * Protects the order of a session's requests during retries. A rejected request must not be retried if it was
 * overtaken, which means that a newer request from the same session that may touch the same keys has already
 * run.
 *
 * After a split, a slot rejects requests for keys that it no longer owns, but continues with the rest of the
 * pipeline. A rejected request may still run on the other slot, as long as only requests for other keys have
 * overtaken it.
 */
import { resolveCommand } from '../../commands/core/command-table.js';
import type { Payload } from './payload.js';

export interface OrderedRequest {
  readonly kind: 'read' | 'write';
  /** The request's number in its session's order. A newer request has a higher number. */
  readonly sequence: number;
  readonly body: Payload;
}

/** The sequence numbers of the newest read and the newest write. */
export type LatestSequences = Record<OrderedRequest['kind'], number>;

export const NO_SEQUENCES: Readonly<LatestSequences> = { read: 0, write: 0 };

function recordSequence(latest: LatestSequences, { kind, sequence }: OrderedRequest): void {
  latest[kind] = Math.max(latest[kind], sequence);
}

/**
 * Returns whether a newer request has overtaken this one. Reads may overtake each other, as they may within a
 * slot.
 */
export function isOvertaken({ kind, sequence }: OrderedRequest, { read, write }: LatestSequences): boolean {
  return sequence < (kind === 'read' ? write : Math.max(read, write));
}

/**
 * Returns the requests in `candidates` that a request in `executed` has overtaken. The newest executed read
 * and write are tracked for each key (`byKey`), for the requests that may touch any key (`anyKey`), and
 * overall (`all`). A candidate with known keys is compared with the first two, and any other candidate with
 * the last.
 */
export function findOvertaken<Request extends OrderedRequest>(
  candidates: readonly Request[],
  executed: readonly OrderedRequest[],
): ReadonlySet<Request> {
  const all: LatestSequences = { ...NO_SEQUENCES };
  const anyKey: LatestSequences = { ...NO_SEQUENCES };
  const byKey = new Map<string, LatestSequences>();
  for (const request of executed) {
    recordSequence(all, request);
    const keys = requestKeys(request.body);
    if (keys === undefined) recordSequence(anyKey, request);
    for (const key of keys ?? []) {
      const latest = byKey.get(key) ?? { ...NO_SEQUENCES };
      recordSequence(latest, request);
      byKey.set(key, latest);
    }
  }
  const wasOvertaken = (request: Request): boolean => {
    const keys = requestKeys(request.body);
    if (keys === undefined) return isOvertaken(request, all);
    return [anyKey, ...keys.map((key) => byKey.get(key) ?? NO_SEQUENCES)].some((latest) =>
      isOvertaken(request, latest),
    );
  };
  return new Set(candidates.filter(wasOvertaken));
}

/**
 * Returns the keys of a request, or undefined if it may touch any key in its slot, as a script or a keyless
 * command may.
 */
function requestKeys(body: Payload): readonly string[] | undefined {
  if (body.kind !== 'pipelined' && body.kind !== 'atomic') return undefined;
  const keys: string[] = [];
  for (const argv of body.commands) {
    const request = resolveCommand(argv);
    if (request.kind !== 'request' || request.spec.scripts !== undefined || request.keys.length === 0)
      return undefined;
    for (const key of request.keys) keys.push(key.toString('latin1'));
  }
  return keys;
}
