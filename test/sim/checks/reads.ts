/**
 * Checks each read index directly, without relying on a client to notice a stale read. The index must be at
 * least the highest index that was committed on any replica when the read was requested. This applies to
 * ReadIndex rounds, lease reads and single-voter groups. The only exception is described at `Logs.visibleTo`.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { Reporter } from './reporter.js';

export class Reads {
  private readonly groups = new WeakMap<object, number>();
  /** For each request tracker, the commit index at the time of each read, by read context. */
  private readonly minIndexes = new WeakMap<object, Map<number, number>>();

  constructor(
    private readonly reporter: Reporter,
    private readonly committedTo: (groupId: number) => number,
    private readonly visibleTo: (slot: NodeSlot) => number,
  ) {}

  observe({ requests, descriptor: { groupId } }: NodeSlot): void {
    this.groups.set(requests, groupId);
  }

  requested(requests: object, context: number): void {
    const groupId = this.groups.get(requests);
    if (groupId === undefined) return;
    let minIndexes = this.minIndexes.get(requests);
    if (minIndexes === undefined) {
      minIndexes = new Map();
      this.minIndexes.set(requests, minIndexes);
    }
    minIndexes.set(context, this.committedTo(groupId));
  }

  /** Checks a read that was served immediately, at the replica's applied index. */
  servedImmediately(slot: NodeSlot): void {
    const { index } = slot.appliedPosition;
    const { groupId } = slot.descriptor;
    const minIndex = this.visibleTo(slot);
    if (index < minIndex)
      this.reporter.fail(
        `group ${groupId}: a read at ${index} was requested when ${minIndex} was already committed`,
      );
  }

  indexKnown(requests: object, context: number, index: number): void {
    const minIndex = this.minIndexes.get(requests)?.get(context);
    this.minIndexes.get(requests)?.delete(context);
    if (minIndex !== undefined && index < minIndex)
      this.reporter.fail(
        `group ${this.groups.get(requests)}: a read at ${index} was requested when ${minIndex} was already committed`,
      );
  }
}
