/**
 * Allocates state ids, the key prefixes under which replicas store their data. An id that has rows or a
 * garbage marker in the node's storage engine is never reused, even after a crash.
 *
 * A *state* is one version of a replica's data. A replica gets a new state id when all of its data is
 * replaced, for example by a snapshot or FLUSHALL, so that the old rows (key-value pairs) can be deleted in
 * the background. If an id were reused, leftover rows would appear in the new state.
 */

import type { EngineWrite } from '../../storage/engine/engine.js';
import { u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';

export class StateIds {
  /** The highest id that the counter in the engine covers. */
  private persisted: number;

  constructor(private last: number) {
    this.persisted = last;
  }

  /** Returns a new id. The counter in the engine is updated by the first checkpoint that uses the id. */
  next(): number {
    return ++this.last;
  }

  /**
   * Skips all ids up to `last`, which are known to have been allocated regardless of the counter in the
   * engine.
   */
  skipPast(last: number): void {
    this.last = Math.max(this.last, last);
  }

  /** Returns the writes that advance the counter in the engine to cover every id allocated so far. */
  counterWrites(): EngineWrite[] {
    if (this.last === this.persisted) return [];
    this.persisted = this.last;
    return [{ kind: 'put', key: nodeKey('counter', 0), value: u32(this.last) }];
  }
}
