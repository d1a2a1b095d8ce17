/** The variables of function libraries on this node (`scripting/library-state.ts`), from least to most recently changed. */
import type { MemoryAccount } from '../../runtime/memory/account.js';
import type { Journal, LibraryStateCell } from '../../slot/model/txn.js';

type State = ReturnType<LibraryStateCell['get']>;

export class LibraryStates {
  private readonly states = new Map<string, NonNullable<State>>();

  /** A library whose state is evicted from the account starts again from its initial values. */
  constructor(private readonly account: MemoryAccount) {}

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
    this.account.add((state?.bytes ?? 0) - (this.states.get(key)?.bytes ?? 0));
    this.states.delete(key);
    if (state !== undefined) this.states.set(key, state);
    for (const [oldest, { bytes }] of this.states) {
      if (!this.account.isOverLimit) return;
      this.states.delete(oldest);
      this.account.add(-bytes);
    }
  }
}
