/**
 * The replica's tracking table for client-side caching (CLIENT TRACKING). It records which nodes have clients
 * that cache a key, so that those nodes can be notified when the key changes.
 *
 * A read is tracked before it runs. Each key is invalidated once, and is tracked again on the next read. When
 * the changed keys cannot be listed (after a leader change, a state replacement or FLUSHALL), the nodes are
 * told to invalidate all keys.
 */

export interface Invalidation {
  readonly nodeId: number;
  /** Undefined means all keys. */
  readonly names: readonly string[] | undefined;
  /** The session that changed the keys, if known. */
  readonly writer: string;
}

export class TrackedKeys {
  /** The session whose commands are being applied. */
  writer: { readonly session: string; readonly trackingNodeId?: number | undefined } | undefined;
  /** False until the first read is tracked. Until then, changes need not be reported. */
  isInUse = false;
  private readonly nodesByKey = new Map<string, Set<number>>();
  private invalidations: { nodeId: number; names: string[] | undefined; writer: string }[] = [];

  get hasInvalidations(): boolean {
    return this.invalidations.length > 0;
  }

  /** Tracks a read. If more than `keysMax` keys are tracked, the oldest ones are invalidated and dropped. */
  track(nodeId: number, names: readonly string[], keysMax: number): void {
    this.isInUse = true;
    for (const name of names) {
      const existing = this.nodesByKey.get(name);
      if (existing === undefined) this.nodesByKey.set(name, new Set([nodeId]));
      else existing.add(nodeId);
    }
    for (const oldest of this.nodesByKey.keys()) {
      if (this.nodesByKey.size <= keysMax) break;
      for (const node of this.nodesByKey.get(oldest)!) this.add(node, oldest, '');
      this.nodesByKey.delete(oldest);
    }
  }

  invalidate(name: string): void {
    if (this.nodesByKey.size === 0) return;
    const nodes = this.nodesByKey.get(name);
    if (nodes === undefined) return;
    const { writer } = this;
    for (const nodeId of nodes) {
      this.add(nodeId, name, writer?.session ?? '');
      // A client with NOLOOP does not hear of its own write, and the tracked read may be one that follows the write.
      if (nodeId !== writer?.trackingNodeId) nodes.delete(nodeId);
    }
    if (nodes.size === 0) this.nodesByKey.delete(name);
  }

  invalidateAll(): void {
    const nodes = new Set([...this.nodesByKey.values()].flatMap((nodeIds) => [...nodeIds]));
    this.nodesByKey.clear();
    for (const nodeId of nodes) this.invalidations.push({ nodeId, names: undefined, writer: '' });
  }

  /** Returns the invalidations since the last call, in order. */
  takeInvalidations(): readonly Invalidation[] {
    const { invalidations } = this;
    this.invalidations = [];
    return invalidations;
  }

  private add(nodeId: number, name: string, writer: string): void {
    const last = this.invalidations.findLast((invalidation) => invalidation.nodeId === nodeId);
    if (last?.names !== undefined && last.writer === writer) last.names.push(name);
    else this.invalidations.push({ nodeId, names: [name], writer });
  }
}
