/**
 * Client tracking: the connections of this node that cache keys (their "copies", not replicas), and the invalidations for them.
 *
 * The replica that serves a read remembers this node (slot/state/client-tracking.ts), and this node remembers the connection. It does so before the read is
 * sent, so that no later change is missed. A change is reported once; a connection that reads the key again is remembered again.
 *
 * With BCAST no reads are remembered: the connection subscribes to a topic for all changes of keys with a prefix.
 */

import { nameOf } from '../../slot/model/key-encoding.js';
import { ANY_KEY, type Notice } from '../../slot/model/txn.js';
import type { StaleKeys } from '../../slot/state/client-tracking.js';
import { invariant } from '../../util/assert.js';
import type { Topic } from './topic.js';

export interface CopyHolder {
  /** `names`: keys, as latin1 strings; undefined: any key may have changed. `writer`: the session that changed them, if known. */
  dropCopies(names: readonly string[] | undefined, writer: string): void;
}

export interface CopiesSettings {
  /** Keys tracked for all connections of the node. Beyond it the key that was read first is invalidated. */
  readonly trackingTableMaxKeys: number;
}

export class Copies {
  /** Pairs of a connection and a key that it has read. */
  itemCount = 0;
  private readonly holders = new Map<string, Set<CopyHolder>>();
  /** All tracking connections, each with the keys under which it stands in `holders`. */
  private readonly all = new Map<CopyHolder, Set<string>>();

  constructor(private readonly settings: CopiesSettings) {}

  get count(): number {
    return this.all.size;
  }

  get keyCount(): number {
    return this.holders.size;
  }

  join(holder: CopyHolder): void {
    if (!this.all.has(holder)) this.all.set(holder, new Set());
  }

  /** Forgets a connection and what it has read: a key that never changes would otherwise keep every connection that ever read it in memory. */
  leave(holder: CopyHolder): void {
    for (const name of this.all.get(holder) ?? []) {
      const holders = this.holders.get(name);
      invariant(holders?.has(holder) === true, 'a connection has a copy that its key does not list', {
        keys: this.keyCount,
      });
      holders.delete(holder);
      if (holders.size === 0) this.holders.delete(name);
      this.itemCount--;
    }
    this.all.delete(holder);
  }

  reading(holder: CopyHolder, names: readonly string[]): void {
    const own = this.all.get(holder);
    if (own === undefined) return;
    for (const name of names) {
      own.add(name);
      const known = this.holders.get(name) ?? new Set();
      if (known.size === 0) this.holders.set(name, known);
      this.itemCount += known.has(holder) ? 0 : 1;
      known.add(holder);
    }
    this.trim();
  }

  /** Invalidates the oldest keys until no more than allowed are remembered. */
  trim(): void {
    for (const oldest of this.holders.keys()) {
      if (this.holders.size <= this.settings.trackingTableMaxKeys) break;
      this.changed([oldest], '');
    }
  }

  changed(names: readonly string[], writer: string): void {
    const namesByHolder = new Map<CopyHolder, string[]>();
    for (const name of names) {
      const holders = this.holders.get(name);
      if (holders === undefined) continue;
      this.itemCount -= holders.size;
      for (const holder of holders) {
        this.all.get(holder)!.delete(name);
        const own = namesByHolder.get(holder);
        if (own === undefined) namesByHolder.set(holder, [name]);
        else own.push(name);
      }
      this.holders.delete(name);
    }
    const { itemCount, keyCount } = this;
    invariant(itemCount >= keyCount, 'a key is tracked for no connection', { itemCount, keyCount });
    for (const [holder, own] of namesByHolder) holder.dropCopies(own, writer);
  }

  allChanged(): void {
    this.holders.clear();
    this.itemCount = 0;
    for (const names of this.all.values()) names.clear();
    for (const holder of this.all.keys()) holder.dropCopies(undefined, '');
  }
}

/** Changed keys, by the session that changed them, in order. */
export function changesIn(notices: readonly Notice[]): readonly Omit<StaleKeys, 'nodeId'>[] {
  if (notices.includes(ANY_KEY)) return [{ names: undefined, writer: '' }];
  const changes: { writer: string; names: Set<string> }[] = [];
  for (const notice of notices) {
    if (!('event' in notice)) continue;
    const { key, writer = '' } = notice;
    if (changes.at(-1)?.writer !== writer) changes.push({ writer, names: new Set() });
    changes.at(-1)!.names.add(nameOf(key));
  }
  return changes.map(({ writer, names }) => ({ writer, names: [...names] }));
}

/** The names that begin with the topic's prefix. */
export function namesUnder(topic: Topic, names: readonly string[]): readonly string[] {
  const prefix = topic.slice(1);
  return prefix === '' ? names : names.filter((name) => name.startsWith(prefix));
}
