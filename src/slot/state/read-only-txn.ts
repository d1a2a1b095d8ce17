/**
 * A Txn for a run that may turn out to change nothing (slot/read-only-fast-path.ts): it reads as a read does, and ends the run as soon as something would change.
 */
import { NeedsLog, type Txn } from '../model/txn.js';
import { ReadView } from './view.js';

export class TrialTxn extends ReadView implements Txn {
  delete(key: Buffer): boolean {
    return this.get(key) !== undefined && this.change();
  }

  copy(from: Buffer): boolean {
    return this.get(from) !== undefined && this.change();
  }

  /** Does nothing, as there are no changes to undo. */
  savepoint(): () => void {
    return () => {};
  }

  followChanges(): undefined {}

  put(): never {
    return this.change();
  }

  clear(): never {
    return this.change();
  }

  editText(): never {
    return this.change();
  }

  editFields(): never {
    return this.change();
  }

  editSorted(): never {
    return this.change();
  }

  editItems(): never {
    return this.change();
  }

  editStream(): never {
    return this.change();
  }

  editSparseBytes(): never {
    return this.change();
  }

  publish(): never {
    return this.change();
  }

  takeOver(): never {
    return this.change();
  }

  putInternal(): never {
    return this.change();
  }

  private change(): never {
    throw new NeedsLog();
  }
}
