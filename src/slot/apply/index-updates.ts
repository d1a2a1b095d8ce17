/**
 * Keeps a slot's secondary indexes in step with its keys. The updates are computed before a command's changes are
 * published, because reading the old and new values may cause a page fault, which restarts the command.
 */
import { fromKeyName } from '../model/key-encoding.js';
import { containsKey } from '../model/position.js';
import { INDEX_RECORD, type Indexer, type KeyUpdate } from '../model/secondary-index.js';
import { PageFault, type PageNeed } from '../model/txn.js';
import type { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { SlotState } from '../state/slot-state.js';
import { ReadView } from '../state/view.js';
import type { WriteTxn } from '../state/write-txn.js';

export class IndexUpdater<R> {
  constructor(
    private readonly state: SlotState,
    private readonly indexer: Indexer<R>,
    private readonly progress: LoadProgress,
  ) {}

  /** The published state at time 0, in which nothing has expired. */
  private get before(): ReadView {
    return new ReadView(this.state, 0, this.progress, 0);
  }

  /** A blind write leaves the value of a string unread. No index needs it. */
  private beforeWriteOf(name: string): ReadView | undefined {
    const cached = this.state.lookUp(name);
    return typeof cached === 'object' && cached.lacksValue ? undefined : this.before;
  }

  /** Call it immediately before the transaction commits. */
  onCommit(record: Buffer, txn: WriteTxn): void {
    if (txn.isCleared) return txn.putInternal(INDEX_RECORD, this.indexer.onFlush(record));
    if (txn.dropsIndexes) return txn.putInternal(INDEX_RECORD, this.indexer.onDropAll(record));
    const updates: KeyUpdate[] = [];
    let needs: readonly PageNeed[] = [];
    txn.forEachWrittenKey((name) => {
      try {
        const update = this.indexer.onWrite(record, name, this.beforeWriteOf(name), txn);
        if (update !== undefined) updates.push(update);
      } catch (error) {
        if (!(error instanceof PageFault)) throw error;
        needs = needs.concat(error.needs);
      }
    });
    if (needs.length > 0) throw new PageFault(needs);
    for (const update of updates) this.state.postings.apply(update);
  }

  /** Call it immediately before an expired key is removed. */
  onDelete(record: Buffer, name: string): void {
    const update = this.indexer.onWrite(record, name, this.beforeWriteOf(name), undefined);
    if (update !== undefined) this.state.postings.apply(update);
  }

  /** Applies a logged `index` command, which changes the definitions or advances background work. */
  apply(txn: WriteTxn, message: Buffer): R {
    const { ownership, range } = this.state;
    // A split may have been logged after the leader chose the keys.
    const ownsKey = (name: string): boolean => !ownership.isLogged || containsKey(range, fromKeyName(name));
    const { reply, record, updates = [] } = this.indexer.apply(this.before, message, ownsKey);
    for (const update of updates) this.state.postings.apply(update, true);
    if (record !== undefined) txn.putInternal(INDEX_RECORD, record);
    return reply;
  }
}
