/**
 * The in-memory part of a metadata store: a map of records with revisions, and the watches on it. It performs
 * no I/O. The embedded store persists these records on disk, and the slot store persists them in a
 * Raft-replicated slot.
 */

import type { Env } from '../../runtime/env.js';
import type {
  StoreChange,
  StoreCompare,
  StoreRecord,
  StoreView,
  StoreWrite,
  Watch,
  WatchHandlers,
} from '../store.js';

export class RevisionedMap {
  private readonly records = new Map<string, StoreRecord>();
  revision: number;

  constructor(revision = 0, records: readonly StoreRecord[] = []) {
    this.revision = revision;
    for (const record of records) this.records.set(record.key, record);
  }

  get(key: string): StoreRecord | undefined {
    return this.records.get(key);
  }

  list(prefix: string): StoreView {
    const records = [...this.records.values()].filter((record) => record.key.startsWith(prefix));
    return { revision: this.revision, records: records.sort((a, b) => (a.key < b.key ? -1 : 1)) };
  }

  satisfies(compares: readonly StoreCompare[]): boolean {
    return compares.every(({ key, revision }) => (this.records.get(key)?.revision ?? 0) === revision);
  }

  /**
   * Returns the changes that `writes` would make at the next revision, without applying them. Deleting a
   * missing key is not a change.
   */
  plan(writes: readonly StoreWrite[]): readonly StoreChange[] {
    const revision = this.revision + 1;
    const changes: StoreChange[] = [];
    for (const write of writes) {
      if (write.kind === 'put') {
        changes.push({ kind: 'put', record: { key: write.key, value: write.value, revision } });
      } else if (this.records.has(write.key)) {
        changes.push({ kind: 'delete', key: write.key, revision });
      }
    }
    return changes;
  }

  apply(changes: readonly StoreChange[]): void {
    for (const change of changes) {
      if (change.kind === 'put') this.records.set(change.record.key, change.record);
      else this.records.delete(change.key);
    }
    if (changes.length > 0) this.revision += 1;
  }
}

function changedKey(change: StoreChange): string {
  return change.kind === 'put' ? change.record.key : change.key;
}

interface Watcher {
  readonly prefix: string;
  readonly handlers: WatchHandlers;
  open: boolean;
}

/**
 * The watches on an in-process store. Each watch first receives a snapshot, and then every change under its
 * prefix. Deliveries are deferred but keep their order, so that a handler never runs inside the call that
 * triggered it.
 */
export class WatchList {
  private readonly watchers = new Set<Watcher>();

  constructor(private readonly env: Env) {}

  add(prefix: string, view: StoreView, handlers: WatchHandlers): Watch {
    const watcher: Watcher = { prefix, handlers, open: true };
    this.watchers.add(watcher);
    this.deliver(watcher, () => handlers.onSnapshot(view));
    return {
      close: () => {
        watcher.open = false;
        this.watchers.delete(watcher);
      },
    };
  }

  publish(changes: readonly StoreChange[]): void {
    for (const watcher of this.watchers) {
      const matching = changes.filter((change) => changedKey(change).startsWith(watcher.prefix));
      if (matching.length > 0) this.deliver(watcher, () => watcher.handlers.onChanges(matching));
    }
  }

  /** Sends every watcher a new snapshot, because changes may have been missed. */
  restart(snapshotFor: (prefix: string) => StoreView): void {
    for (const watcher of this.watchers) {
      const view = snapshotFor(watcher.prefix);
      this.deliver(watcher, () => watcher.handlers.onSnapshot(view));
    }
  }

  clear(): void {
    for (const watcher of this.watchers) watcher.open = false;
    this.watchers.clear();
  }

  private deliver(watcher: Watcher, run: () => void): void {
    this.env.defer(() => {
      if (watcher.open) run();
    });
  }
}
