/**
 * The client history of a simulation run: all operations in one total order, grouped by key.
 *
 * An operation with an unknown outcome keeps an infinite end. A rejected operation is removed, so the checker
 * reports a violation if it took effect anyway.
 */
import type { Action } from './checks/key-model.js';

export interface Recorded {
  action: Action;
  start: number;
  end: number;
  label: string;
}

/** The outcome of a command, as seen by its client. */
export type Outcome = 'done' | 'refused' | 'unknown';

export class History {
  readonly keys = new Map<string, Recorded[]>();
  private sequence = 0;

  /** Returns the next position in the total order. */
  next(): number {
    return ++this.sequence;
  }

  begin(key: string, action: Action, label: string): Recorded {
    const recorded = { action, start: this.next(), end: Infinity, label };
    const list = this.keys.get(key);
    if (list === undefined) this.keys.set(key, [recorded]);
    else list.push(recorded);
    return recorded;
  }

  settle(key: string, recorded: Recorded, outcome: Outcome, action: Action = recorded.action): void {
    if (outcome === 'done') {
      recorded.action = action;
      recorded.end = this.next();
    } else if (outcome === 'refused') {
      const list = this.keys.get(key)!;
      list.splice(list.indexOf(recorded), 1);
    }
  }

  get operations(): number {
    let count = 0;
    for (const list of this.keys.values()) count += list.length;
    return count;
  }
}
