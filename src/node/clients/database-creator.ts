/**
 * Creates numbered databases when clients first select them. The placement manager is asked once for all waiting clients, and the database exists
 * when the topology has it.
 */
import { findDatabaseTable } from '../../cluster/databases.js';
import type { PlacementClient } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface DatabaseCreatorDeps {
  topology(): TopologyView;
  readonly placement: Pick<PlacementClient, 'openDatabase'> | undefined;
}

/** How long to wait for the new topology after the placement manager's answer; the two arrive separately. */
const TOPOLOGY_TIMEOUT_MS = 5000;

export class DatabaseCreator {
  /** Databases that are being made, by number: never more than there are numbers. */
  private readonly pending = new Map<number, Promise<void>>();
  private readonly topologyWaiters = new Set<() => void>();

  constructor(
    private readonly env: Env,
    /** How many numbered databases there may be. */
    readonly count: number,
    private readonly deps: DatabaseCreatorDeps,
  ) {}

  /** Resolves when the topology here holds the database; rejects with why it doesn't. */
  open(number: number): Promise<void> {
    let opened = this.pending.get(number);
    if (opened === undefined) {
      opened = this.create(number).finally(() => this.pending.delete(number));
      this.pending.set(number, opened);
    }
    return opened;
  }

  /** To be called when a new topology has arrived. */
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
