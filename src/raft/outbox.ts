/**
 * Collects what the next Ready will contain.
 *
 * Left out: hard state, entries and committed entries; ready() takes those from the state and the log.
 */
import type { Index, MemberId, Message } from './message.js';
import type { EntryLoad, ReadState } from './ready.js';

export class Outbox {
  messages: Message[] = [];
  messagesAfterSave: Message[] = [];
  reads: ReadState[] = [];
  loads: EntryLoad[] = [];
  snapshotsNeeded: MemberId[] = [];
  /** See Ready. */
  lostAckedIndex: Index = 0;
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

  /** Takes everything out. */
  take(): Pick<
    Outbox,
    | 'messages'
    | 'messagesAfterSave'
    | 'reads'
    | 'loads'
    | 'snapshotsNeeded'
    | 'lostAckedIndex'
    | 'conflictIndex'
  > {
    const { messages, messagesAfterSave, reads, loads, snapshotsNeeded, lostAckedIndex, conflictIndex } =
      this;
    this.messages = [];
    this.messagesAfterSave = [];
    this.reads = [];
    this.loads = [];
    this.snapshotsNeeded = [];
    this.lostAckedIndex = 0;
    this.conflictIndex = 0;
    return { messages, messagesAfterSave, reads, loads, snapshotsNeeded, lostAckedIndex, conflictIndex };
  }
}
