/** Finds the keys that the parts of transactions change, for a salvage's list of suspect keys (`slot/txn/part.ts`). */
import type { RequestBody } from '../../slot/model/request-body.js';
import {
  COMMITTED_PREFIX,
  decodeChanges,
  decodePartRecord,
  keysOfWriteSet,
  type PartRecord,
  UNRESOLVED_PREFIX,
} from '../../slot/txn/part.js';

/** What a slot will know of cross-slot transactions once it has applied its log. */
export interface KnownParts {
  /** The transactions of which it has or had a part. */
  readonly txnIds: ReadonlySet<string>;
  readonly unresolved: ReadonlyMap<string, PartRecord>;
}

export class PartKeys {
  private readonly txnIds = new Set<string>();
  private readonly unresolved = new Map<string, PartRecord>();

  /** `internal` has the internal records of the checkpoint. */
  constructor(internal: ReadonlyMap<string, Buffer>) {
    for (const [name, value] of internal)
      if (name.startsWith(UNRESOLVED_PREFIX))
        this.add(name.slice(UNRESOLVED_PREFIX.length), decodePartRecord(value));
      else if (name.startsWith(COMMITTED_PREFIX)) this.txnIds.add(name.slice(COMMITTED_PREFIX.length));
  }

  /** The keys of the parts that no request so far has resolved. */
  get unresolvedKeys(): Buffer[] {
    return [...this.unresolved.values()].flatMap(keysOfPart);
  }

  known(): KnownParts {
    return { txnIds: new Set(this.txnIds), unresolved: new Map(this.unresolved) };
  }

  /** Takes the next requests of the log, and returns the keys that their parts and resolutions change. */
  follow(requests: readonly RequestBody[]): Buffer[] {
    return requests.flatMap((request) => {
      if (request.kind !== 'step') return [];
      const { command } = request;
      if (command.kind === 'part' && command.groupIds.length === 1) return keysOfPart(command);
      if (command.kind === 'part') this.add(command.txnId, command);
      if (command.kind !== 'resolve') return [];
      const part = this.unresolved.get(command.txnId);
      this.unresolved.delete(command.txnId);
      return part !== undefined && command.commits ? keysOfPart(part) : [];
    });
  }

  private add(txnId: string, part: PartRecord): void {
    this.txnIds.add(txnId);
    this.unresolved.set(txnId, part);
  }
}

/**
 * Returns the keys of the unresolved parts that recovery will abort because another slot lacks its part. If that slot has
 * lost it, the transaction may have been acknowledged. `lossy` has the slots with losses, by group id.
 */
export function keysOfOrphans({ unresolved }: KnownParts, lossy: ReadonlyMap<number, KnownParts>): Buffer[] {
  return [...unresolved]
    .filter(([txnId, { groupIds }]) => groupIds.some((id) => lossy.get(id)?.txnIds.has(txnId) === false))
    .flatMap(([, part]) => keysOfPart(part));
}

function keysOfPart({ changes }: PartRecord): Buffer[] {
  const { writeSet, effects } = decodeChanges(changes);
  return [...keysOfWriteSet(writeSet), ...effects.map(({ key }) => key)];
}
