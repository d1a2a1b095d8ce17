/** The variables of function libraries on this node (`scripting/library-state.ts`), from least to most recently changed. */
import type { Journal, LibraryStateCell } from '../../slot/model/txn.js';

type State = ReturnType<LibraryStateCell['get']>;

/** A library whose state is evicted starts again from its initial values. */
const BYTES_MAX = 32 << 20;

export class LibraryStates {
  private readonly states = new Map<string, NonNullable<State>>();
  private bytes = 0;

  cell(key: string, journal: Journal): LibraryStateCell {
    return {
      get: () => this.states.get(key),
      set: (state) => {
        const previous = this.states.get(key);
        if (state === previous) return;
        this.store(key, state);
        // A call of another attempt may have built on this state meanwhile.
        const undo = (): void => void (this.states.get(key) === state && this.store(key, previous));
        journal.onRollback(undo, previous?.bytes ?? 0);
      },
    };
  }

  private store(key: string, state: State): void {
    this.bytes += (state?.bytes ?? 0) - (this.states.get(key)?.bytes ?? 0);
    this.states.delete(key);
    if (state !== undefined) this.states.set(key, state);
    for (const [oldest, { bytes }] of this.states) {
      if (this.bytes <= BYTES_MAX) return;
      this.states.delete(oldest);
      this.bytes -= bytes;
    }
  }
}
