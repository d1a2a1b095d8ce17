/**
 * Creates numbered databases when clients first select them. Redis clients expect all databases to exist, but
 * here each one is a table with its own Raft groups, which the placement manager creates on demand. One
 * request to the placement manager serves all waiting clients. The database is ready once it appears in this
 * node's topology (its view of the cluster metadata).
 */
import { findDatabaseTable } from '../../cluster/databases.js';
import type { PlacementClient } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface DatabaseCreatorDeps {
  topology(): TopologyView;
  readonly placement: Pick<PlacementClient, 'openDatabase'> | undefined;
}

/**
 * How long to wait for the new topology after the placement manager has replied. The two arrive separately.
 */
const TOPOLOGY_TIMEOUT_MS = 5000;

export class DatabaseCreator {
  /** Databases that are being created, by number. The size is limited by the number of databases. */
  private readonly pending = new Map<number, Promise<void>>();
  private readonly topologyWaiters = new Set<() => void>();

  constructor(
    private readonly env: Env,
    /** Maximum number of numbered databases. */
    readonly count: number,
    private readonly deps: DatabaseCreatorDeps,
  ) {}

  /**
   * Resolves once this node's topology contains the database, or rejects with the reason that it does not.
   */
  open(number: number): Promise<void> {
    let opened = this.pending.get(number);
    if (opened === undefined) {
      opened = this.create(number).finally(() => this.pending.delete(number));
      this.pending.set(number, opened);
    }
    return opened;
  }

  /** Must be called when a new topology arrives. */
  topologyChanged(): void {
    for (const check of this.topologyWaiters) check();
  }

  private async create(number: number): Promise<void> {
    const placement = this.deps.placement;
    if (placement === undefined) throw new Error('the node is starting');
    await placement.openDatabase(number);
    await this.waitForTopology(number);
  }

  private waitForTopology(number: number): Promise<void> {
    const isKnown = (): boolean =>
      findDatabaseTable(this.deps.topology().topology.tables, number) !== undefined;
    if (isKnown()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        timer.cancel();
        this.topologyWaiters.delete(check);
        settle();
      };
      const check = (): void => {
        if (isKnown()) end(resolve);
      };
      const timeoutError = new Error(
        'the placement manager created it, but this node has not received the new topology yet',
      );
      const timer = this.env.after(TOPOLOGY_TIMEOUT_MS, () => end(() => reject(timeoutError)));
      this.topologyWaiters.add(check);
    });
  }
}
