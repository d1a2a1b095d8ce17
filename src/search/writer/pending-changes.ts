/** The documents that were written since the latest refresh of an index. Several writes of one key count as one. */

import type { IndexHost } from '../../slot/model/secondary-index.js';
import { hasCompleteDocuments, type IndexDefinition } from '../index/definition.js';
import { type Document, readFromView } from '../index/document.js';
import { bytesOfChange, type Change, changedFields, combineChanges, contentOf } from './content.js';

export class PendingChanges {
  /** The size of all changes so far, including those that were taken. */
  totalBytes = 0;
  private changes = new Map<string, Change>();

  /** `unread` has the keys of the journal that a new leader has yet to read, with their numbers of fields. */
  constructor(
    private readonly index: IndexDefinition,
    private readonly unread: Map<string, number>,
  ) {}

  /** Returns undefined if the write does not concern the index. May throw `PageFault`. */
  describe(key: string, before: Document | undefined, after: Document | undefined): Change | undefined {
    const { index } = this;
    const content = after && contentOf(index, key, after);
    if (content === undefined || this.unread.has(key) || !hasCompleteDocuments(index))
      return { content, fields: 'all' };
    const fields = changedFields(index, before && contentOf(index, key, before), content);
    // With SKIPINITIALSCAN, any write adds the key to the index.
    return fields.length === 0 && index.partial === undefined ? undefined : { content, fields };
  }

  add(key: string, change: Change): void {
    const earlier = this.changes.get(key);
    this.changes.set(key, earlier === undefined ? change : combineChanges(earlier, change));
    this.totalBytes += bytesOfChange(key, change) - (earlier === undefined ? 0 : bytesOfChange(key, earlier));
    if (this.unread.size > 0) this.unread.delete(key);
  }

  get unreadKeys(): readonly string[] {
    return [...this.unread.keys()];
  }

  /** Adds the current versions of documents. Those that have expired stay in the index until they are removed. */
  load(host: IndexHost, keys: readonly string[]): Promise<void> {
    return host.withViewAt(
      0,
      (view) => {
        const contents = readFromView(this.index, view, keys, (document, key) =>
          contentOf(this.index, key, document, this.unread.get(key)),
        );
        for (const key of keys) this.add(key, { content: contents.get(key), fields: 'all' });
      },
      keys,
    );
  }

  take(): ReadonlyMap<string, Change> {
    const { changes } = this;
    this.changes = new Map();
    return changes;
  }
}
