/**
 * The call and return events of completed operations in real-time order, as a doubly linked list in flat
 * arrays. Used by the linearizability search.
 *
 * Operations are numbered by start time. An operation is removed when the search linearizes it, and restored
 * when the search backtracks. Calls of `restore` must undo calls of `remove` in reverse order, because a
 * removed event keeps its links to its former neighbors.
 */
export class EventList {
  /** The sentinel after the last event and before the first. */
  readonly end: number;
  private readonly next: Int32Array;
  private readonly previous: Int32Array;
  /**
   * For a call event, the operation's number. For a return event, its bitwise complement. For the sentinel,
   * -1.
   */
  private readonly operations: Int32Array;
  private readonly callEvent: Int32Array;
  private readonly returnEvent: Int32Array;
  private readonly times: readonly number[];

  constructor(intervals: readonly { readonly start: number; readonly end: number }[]) {
    this.end = 2 * intervals.length;
    this.next = Int32Array.from({ length: this.end + 1 }, (_, event) => (event === this.end ? 0 : event + 1));
    this.previous = Int32Array.from({ length: this.end + 1 }, (_, event) =>
      event === 0 ? this.end : event - 1,
    );
    this.operations = new Int32Array(this.end + 1).fill(-1);
    this.callEvent = new Int32Array(intervals.length);
    this.returnEvent = new Int32Array(intervals.length);
    const events = intervals.flatMap(({ start, end }, operation) => [
      { at: start, operation },
      { at: end, operation: ~operation },
    ]);
    events.sort((a, b) => a.at - b.at);
    this.times = events.map(({ at }) => at);
    events.forEach(({ operation }, event) => {
      this.operations[event] = operation;
      if (operation >= 0) this.callEvent[operation] = event;
      else this.returnEvent[~operation] = event;
    });
  }

  /** Returns the first event, or `end` if the list is empty. */
  first(): number {
    return this.next[this.end]!;
  }

  /** Returns the next event. Also works for an event that was just removed. */
  after(event: number): number {
    return this.next[event]!;
  }

  afterCallOf(operation: number): number {
    return this.next[this.callEvent[operation]!]!;
  }

  /** Returns the operation called at `event`, or a negative number for a return event and for `end`. */
  calledAt(event: number): number {
    return this.operations[event]!;
  }

  firstReturn(): number {
    let event = this.first();
    while (this.operations[event]! >= 0) event = this.next[event]!;
    return event;
  }

  /** Returns the number of events before `time`, including removed ones. */
  countBefore(time: number): number {
    const later = this.times.findIndex((at) => at > time);
    return later < 0 ? this.end : later;
  }

  remove(operation: number): void {
    // Unlink the return event first, so that the call event's `next` still points into the list.
    this.unlink(this.returnEvent[operation]!);
    this.unlink(this.callEvent[operation]!);
  }

  restore(operation: number): void {
    this.relink(this.callEvent[operation]!);
    this.relink(this.returnEvent[operation]!);
  }

  private unlink(event: number): void {
    this.next[this.previous[event]!] = this.next[event]!;
    this.previous[this.next[event]!] = this.previous[event]!;
  }

  private relink(event: number): void {
    this.next[this.previous[event]!] = event;
    this.previous[this.next[event]!] = event;
  }
}
