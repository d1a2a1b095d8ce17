/**
 * Finds the requests that must not be retried, because newer requests of their session, which may touch the same keys, have run.
 *
 * A slot that was split refuses requests for keys that it no longer has, and goes on with the rest of a pipeline. A refused request may still run
 * at the other slot, as long as only requests for other keys have overtaken it.
 */
import { gate } from '../../commands/core/command-table.js';
import type { Payload } from './payload.js';

export interface Ordered {
  readonly kind: 'read' | 'write';
  readonly sequence: number;
  readonly group: Payload;
}

/** Sequence numbers of the newest read and the newest write. */
export type Newest = Record<Ordered['kind'], number>;

export const NONE: Readonly<Newest> = { read: 0, write: 0 };

function note(newest: Newest, { kind, sequence }: Ordered): void {
  newest[kind] = Math.max(newest[kind], sequence);
}

/** Whether a newer request has overtaken this one. Reads may overtake each other, as they may in a slot. */
export function isOvertaken({ kind, sequence }: Ordered, { read, write }: Newest): boolean {
  return sequence < (kind === 'read' ? write : Math.max(read, write));
}

/** The requests of `left` that a request of `ran` has overtaken. */
export function overtaken<Request extends Ordered>(
  left: readonly Request[],
  ran: readonly Ordered[],
): ReadonlySet<Request> {
  const all: Newest = { ...NONE };
  const ofAnyKey: Newest = { ...NONE };
  const byKey = new Map<string, Newest>();
  for (const request of ran) {
    note(all, request);
    const keys = keysOf(request.group);
    if (keys === undefined) note(ofAnyKey, request);
    for (const key of keys ?? []) {
      const newest = byKey.get(key) ?? { ...NONE };
      note(newest, request);
      byKey.set(key, newest);
    }
  }
  const isLate = (request: Request): boolean => {
    const keys = keysOf(request.group);
    if (keys === undefined) return isOvertaken(request, all);
    return [ofAnyKey, ...keys.map((key) => byKey.get(key) ?? NONE)].some((one) => isOvertaken(request, one));
  };
  return new Set(left.filter(isLate));
}

/** The keys of a request; undefined if it may touch any key of its slot, like a script or a command without keys. */
function keysOf(group: Payload): readonly string[] | undefined {
  if (group.kind !== 'lone' && group.kind !== 'atomic') return undefined;
  const keys: string[] = [];
  for (const argv of group.commands) {
    const request = gate(argv);
    if (request.kind !== 'request' || request.row.scripts !== undefined || request.keys.length === 0)
      return undefined;
    for (const key of request.keys) keys.push(key.toString('latin1'));
  }
  return keys;
}
