/**
 * The `Txn` for the read-only fast path (`slot/read-only-fast-path.ts`). A write command such as a script
 * often changes nothing, so the leader first tries it as a read, which needs no log entry.
 *
 * This class reads like a `ReadView`, and throws `WriteAttempted` as soon as the command would change
 * anything. The command then goes through the Raft log.
 */
import { type Savepoint, type Txn, WriteAttempted } from '../model/txn.js';
import { ReadView } from './view.js';

export class ReadOnlyTxn extends ReadView implements Txn {
  delete(key: Buffer): boolean {
    return this.head(key) !== undefined && this.abortOnWrite();
  }

  copy(from: Buffer): boolean {
    return this.get(from) !== undefined && this.abortOnWrite();
  }

  /** There are never any changes to undo. */
  savepoint(): Savepoint {
    return { release() {}, rollBack() {} };
  }

  trackChanges(): undefined {}

  put(): never {
    return this.abortOnWrite();
  }

  clear(): never {
    return this.abortOnWrite();
  }

  editText(): never {
    return this.abortOnWrite();
  }

  editFields(): never {
    return this.abortOnWrite();
  }

  editSorted(): never {
    return this.abortOnWrite();
  }

  editItems(): never {
    return this.abortOnWrite();
  }

  editStream(): never {
    return this.abortOnWrite();
  }

  editSparseBytes(): never {
    return this.abortOnWrite();
  }

  publish(): never {
    return this.abortOnWrite();
  }

  applyWriteSet(): never {
    return this.abortOnWrite();
  }

  putInternal(): never {
    return this.abortOnWrite();
  }

  private abortOnWrite(): never {
    throw new WriteAttempted();
  }
}
