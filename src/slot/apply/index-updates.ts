/**
 * Keeps a slot's secondary indexes in step with its keys. The updates are computed before a command's changes are
 * published, because reading the old and new values may cause a page fault, which restarts the command.
 */

import { pushAll } from '../../util/lists.js';
import { fromKeyName } from '../model/key-encoding.js';
import { containsKey } from '../model/position.js';
import type { DerivedIndex, IndexedState, Indexer, KeyUpdate } from '../model/secondary-index.js';
import { PageFault, type PageNeed, type View } from '../model/txn.js';
import { StateRecords } from '../state/index/index-reader.js';
import type { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { SlotState } from '../state/slot-state.js';
import { keySize } from '../state/usage/key-size.js';
import { ReadView } from '../state/view.js';
import type { WriteTxn } from '../state/write-txn.js';

export class IndexUpdater<R> extends StateRecords implements IndexedState {
  constructor(
    state: SlotState,
    private readonly indexer: Indexer<R>,
    private readonly progress: LoadProgress,
  ) {
    super(state);
  }

  /** Call it immediately before the transaction commits. */
  onCommit(txn: WriteTxn): void {
    if (txn.isCleared) return this.indexer.onFlush(txn);
    if (txn.dropsIndexes) return this.indexer.onDropAll(txn);
    const effects: (() => void)[] = [];
    const needs: PageNeed[] = [];
    txn.forEachWrittenKey((name) => {
      try {
        this.indexer.onWrite(this, name, txn, effects);
      } catch (error) {
        if (!(error instanceof PageFault)) throw error;
        pushAll(needs, error.needs);
      }
    });
    if (needs.length > 0) throw new PageFault(needs);
    for (const effect of effects) effect();
  }

  /** Call it immediately before an expired key is removed. */
  onDelete(name: string): void {
    const effects: (() => void)[] = [];
    this.indexer.onWrite(this, name, undefined, effects);
    for (const effect of effects) effect();
  }

  /** Applies a logged `index` command, which changes the definitions or advances background work. */
  apply(message: Buffer, featureLevel: number): R {
    return this.indexer.apply(this, new ReadView(this.state, 0, this.progress, 0), message, featureLevel);
  }

  get derived(): Map<string, DerivedIndex> {
    return this.state.postings.derived;
  }

  viewBeforeWrite(name: string, nowMs: number): View | undefined {
    const cached = this.state.lookUp(name);
    // A blind write leaves the value of a string unread. No index needs it.
    if (cached === 'absent' || cached?.lacksValue) return undefined;
    return new ReadView(this.state, nowMs, this.progress, nowMs);
  }

  sizeOf(name: string): number {
    const cached = this.state.lookUp(name);
    return typeof cached === 'object' ? keySize(name, cached.record) : 0;
  }

  ownsKey(name: string): boolean {
    const { ownership, range } = this.state;
    return !ownership.isLogged || containsKey(range, fromKeyName(name));
  }

  putRow(name: string, value: Buffer | undefined): void {
    const { active } = this.state.buffer;
    active.postings.put({ name, value });
    if (value === undefined) active.mayReplaceRecords = true;
  }

  updatePostings(update: KeyUpdate, isBackground?: boolean): void {
    this.state.postings.apply(update, isBackground);
  }
}
