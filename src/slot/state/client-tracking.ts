/**
 * Client tracking: keys that clients read on this replica and keep copies of, and the nodes to inform when one changes.
 *
 * A read is remembered before it runs. A change of the key is reported once: a client that
 * reads it again is remembered again. When the changed keys can't be
 * listed (another leader, a replaced state, FLUSHALL), the nodes are notified that all of their copies may be stale.
 */

export interface Invalidation {
  readonly nodeId: number;
  /** Undefined: all keys. */
  readonly names: readonly string[] | undefined;
  /** The session that changed them, where that is known. */
  readonly writer: string;
}

export class TrackedKeys {
  /** The session whose commands are being applied. */
  writer = '';
  /** False until the first read is remembered: until then no change is of interest. */
  isInUse = false;
  private readonly nodesByKey = new Map<string, Set<number>>();
  private invalidations: { nodeId: number; names: string[] | undefined; writer: string }[] = [];

  get hasInvalidations(): boolean {
    return this.invalidations.length > 0;
  }

  /** Remembers a read. Beyond `keysMax` the key that was read first is forgotten, and reported as changed. */
  track(nodeId: number, names: readonly string[], keysMax: number): void {
    this.isInUse = true;
    for (const name of names) {
      const existing = this.nodesByKey.get(name);
      if (existing === undefined) this.nodesByKey.set(name, new Set([nodeId]));
      else existing.add(nodeId);
    }
    for (const oldest of this.nodesByKey.keys()) {
      if (this.nodesByKey.size <= keysMax) break;
      this.invalidate(oldest);
    }
  }

  invalidate(name: string): void {
    if (this.nodesByKey.size === 0) return;
    const nodes = this.nodesByKey.get(name);
    if (nodes === undefined) return;
    this.nodesByKey.delete(name);
    for (const nodeId of nodes) this.add(nodeId, name);
  }

  invalidateAll(): void {
    const nodes = new Set([...this.nodesByKey.values()].flatMap((nodeIds) => [...nodeIds]));
    this.nodesByKey.clear();
    for (const nodeId of nodes) this.invalidations.push({ nodeId, names: undefined, writer: '' });
  }

  /** Changes since the last call, in their order. */
  takeInvalidations(): readonly Invalidation[] {
    const { invalidations } = this;
    this.invalidations = [];
    return invalidations;
  }

  private add(nodeId: number, name: string): void {
    const last = this.invalidations.findLast((invalidation) => invalidation.nodeId === nodeId);
    if (last?.names !== undefined && last.writer === this.writer) last.names.push(name);
    else this.invalidations.push({ nodeId, names: [name], writer: this.writer });
  }
}
