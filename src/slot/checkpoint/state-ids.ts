/** Allocates state ids. An id that has rows in the node's engine is never given out again, even after a crash. */

import type { EngineWrite } from '../../storage/engine/engine.js';
import { u32 } from '../../util/bytes.js';
import { nodeKey } from '../model/key-encoding.js';

export class StateIds {
  /** The highest id that the engine's counter covers. */
  private persisted: number;

  constructor(private last: number) {
    this.persisted = last;
  }

  /** The next id. The engine's counter is written with the first checkpoint that uses it. */
  next(): number {
    return ++this.last;
  }

  /** Skips all ids up to this one, which were given out whatever the engine's counter says. */
  skipPast(last: number): void {
    this.last = Math.max(this.last, last);
  }

  /** Writes that make the engine's counter cover every id given so far. */
  counterWrites(): EngineWrite[] {
    if (this.last === this.persisted) return [];
    this.persisted = this.last;
    return [{ kind: 'put', key: nodeKey('counter', 0), value: u32(this.last) }];
  }
}
