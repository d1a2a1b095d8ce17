/**
 * Client tracking: keys that clients read on this replica and keep copies of, and the nodes to inform when one changes.
 *
 * A read is remembered before it runs. A change of the key is reported once: a client that
 * reads it again is remembered again. When the changed keys can't be
 * listed (another leader, a replaced state, FLUSHALL), the nodes are notified that all of their copies may be stale.
 */

export interface StaleKeys {
  readonly nodeId: number;
  /** Undefined: all keys. */
  readonly names: readonly string[] | undefined;
  /** The session that changed them, where that is known. */
  readonly writer: string;
}

export class KeyReaders {
  /** The session whose commands are being applied. */
  writer = '';
  /** False until the first read is remembered: until then no change is of interest. */
  isInUse = false;
  private readonly nodes = new Map<string, Set<number>>();
  private stale: { nodeId: number; names: string[] | undefined; writer: string }[] = [];

  get hasNews(): boolean {
    return this.stale.length > 0;
  }

  /** Remembers a read. Beyond `keysMax` the key that was read first is forgotten, and reported as changed. */
  remember(nodeId: number, names: readonly string[], keysMax: number): void {
    this.isInUse = true;
    for (const name of names) {
      const known = this.nodes.get(name);
      if (known === undefined) this.nodes.set(name, new Set([nodeId]));
      else known.add(nodeId);
    }
    for (const oldest of this.nodes.keys()) {
      if (this.nodes.size <= keysMax) break;
      this.changed(oldest);
    }
  }

  changed(name: string): void {
    if (this.nodes.size === 0) return;
    const nodes = this.nodes.get(name);
    if (nodes === undefined) return;
    this.nodes.delete(name);
    for (const nodeId of nodes) this.add(nodeId, name);
  }

  allChanged(): void {
    const nodes = new Set([...this.nodes.values()].flatMap((each) => [...each]));
    this.nodes.clear();
    for (const nodeId of nodes) this.stale.push({ nodeId, names: undefined, writer: '' });
  }

  /** Changes since the last call, in their order. */
  takeNews(): readonly StaleKeys[] {
    const { stale } = this;
    this.stale = [];
    return stale;
  }

  private add(nodeId: number, name: string): void {
    const last = this.stale.findLast((one) => one.nodeId === nodeId);
    if (last?.names !== undefined && last.writer === this.writer) last.names.push(name);
    else this.stale.push({ nodeId, names: [name], writer: this.writer });
  }
}
