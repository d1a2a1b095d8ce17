/**
 * The Raft core's output buffer: accumulates the messages, read results and I/O requests for the next
 * `Ready`.
 *
 * The hard state, new entries and committed entries are not buffered here. `Raft.ready` takes them directly
 * from the shared state and the log.
 */
import type { Index, MemberId, Message } from './message.js';
import type { EntryLoad, ReadState, Ready } from './ready.js';

export class Outbox {
  readonly messages: Message[] = [];
  /** Messages that may be sent only after the `Ready` is durable, such as votes and append replies. */
  readonly messagesAfterSave: Message[] = [];
  readonly reads: ReadState[] = [];
  /** Requests to read entries from disk, for followers that need entries that are no longer cached. */
  readonly loads: EntryLoad[] = [];
  readonly snapshotsNeeded: MemberId[] = [];
  /**
   * Nonzero if the leader has seen this member acknowledge this index, but the log ends earlier. The disk has
   * then lost entries, and the member must stop.
   */
  lostAckedIndex: Index = 0;
  /**
   * Nonzero if the leader's entry at this index conflicts with a committed entry. The member must then stop.
   */
  conflictIndex: Index = 0;

  get isEmpty(): boolean {
    return (
      this.messages.length === 0 &&
      this.messagesAfterSave.length === 0 &&
      this.reads.length === 0 &&
      this.loads.length === 0 &&
      this.snapshotsNeeded.length === 0 &&
      this.lostAckedIndex === 0 &&
      this.conflictIndex === 0
    );
  }

  /** Returns the buffered output and empties the buffer. */
  take(): Pick<
    Ready,
    | 'messages'
    | 'messagesAfterSave'
    | 'reads'
    | 'loads'
    | 'snapshotsNeeded'
    | 'lostAckedIndex'
    | 'conflictIndex'
  > {
    const { lostAckedIndex, conflictIndex } = this;
    this.lostAckedIndex = 0;
    this.conflictIndex = 0;
    return {
      messages: takeAll(this.messages),
      messagesAfterSave: takeAll(this.messagesAfterSave),
      reads: takeAll(this.reads),
      loads: takeAll(this.loads),
      snapshotsNeeded: takeAll(this.snapshotsNeeded),
      lostAckedIndex,
      conflictIndex,
    };
  }
}

const NONE: readonly never[] = [];

/** Empties the list, but keeps its capacity. Most lists are empty, and cost no allocation. */
function takeAll<Item>(list: Item[]): readonly Item[] {
  if (list.length === 0) return NONE;
  const items = list.slice();
  while (list.length > 0) list.pop();
  return items;
}
