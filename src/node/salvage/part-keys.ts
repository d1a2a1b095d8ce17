/** Finds the keys that the parts of transactions change, for a salvage's list of suspect keys (`slot/txn/part.ts`). */
import type { RequestBody } from '../../slot/model/request-body.js';
import { decodeChanges, decodePartRecord, keysOfWriteSet, UNRESOLVED_PREFIX } from '../../slot/txn/part.js';

export class PartKeys {
  /** The changes of the unresolved parts, by transaction id. */
  private readonly unresolved = new Map<string, Buffer>();

  /** `internal` has the internal records of the checkpoint. */
  constructor(internal: ReadonlyMap<string, Buffer>) {
    for (const [name, value] of internal)
      if (name.startsWith(UNRESOLVED_PREFIX))
        this.unresolved.set(name.slice(UNRESOLVED_PREFIX.length), decodePartRecord(value).changes);
  }

  /** The keys of the parts that no request so far has resolved. */
  get unresolvedKeys(): Buffer[] {
    return [...this.unresolved.values()].flatMap(keysOfChanges);
  }

  /** Takes the next requests of the log, and returns the keys that their parts and resolutions change. */
  follow(requests: readonly RequestBody[]): Buffer[] {
    return requests.flatMap((request) => {
      if (request.kind !== 'step') return [];
      const { command } = request;
      if (command.kind === 'part' && command.groupIds.length === 1) return keysOfChanges(command.changes);
      if (command.kind === 'part') this.unresolved.set(command.txnId, command.changes);
      if (command.kind !== 'resolve') return [];
      const changes = this.unresolved.get(command.txnId);
      this.unresolved.delete(command.txnId);
      return changes !== undefined && command.commits ? keysOfChanges(changes) : [];
    });
  }
}

function keysOfChanges(bytes: Buffer): Buffer[] {
  const { writeSet, effects } = decodeChanges(bytes);
  return [...keysOfWriteSet(writeSet), ...effects.map(({ key }) => key)];
}
