/**
 * Disconnects the clients of a node that is cut off from its peers. Most Sentinel clients look up the master only
 * when they connect, so they would otherwise stay and get errors for as long as the partition lasts. Redis
 * Sentinel disconnects the clients of a former master for the same reason.
 *
 * A node cannot tell how a client found it, nor whether its peers are partitioned or down. It therefore
 * disconnects a table's clients once per outage, and keeps serving those that come back.
 */
import type { TableInfo } from '../../../cluster/topology.js';
import type { Connection } from '../../../resp/connection.js';
import { type Env, every, type Timer } from '../../../runtime/env.js';
import type { ClientInfo } from '../../stats/client-info.js';
import type { TopologyView } from '../../topology/topology-view.js';
import type { MasterLocator } from './master-locator.js';

const CHECK_INTERVAL_MS = 500;

export interface GuardedNode {
  readonly sentinel: Pick<MasterLocator, 'shouldClientsLeave'>;
  readonly view: { readonly clients: { readonly all: Iterable<ClientInfo> } };
  topology(): TopologyView;
}

export interface IsolationSettings {
  /** 0 disables the guard. */
  readonly isolationTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

export class IsolationGuard {
  /** When each table was last served, by id. A table is removed once its clients have been disconnected. */
  private servedAtMs = new Map<number, number>();
  /** The connections that are waiting for their last replies, each with the time at which it is closed anyway. */
  private readonly closing = new Map<Connection, number>();
  /** Advances with each check, so that a pause of this process does not count as isolation. */
  private nowMs = 0;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'log'>,
    private readonly node: GuardedNode,
    private readonly settings: IsolationSettings,
  ) {}

  start(): void {
    if (this.settings.isolationTimeoutMs === 0) return;
    this.timer = every(this.env, CHECK_INTERVAL_MS, () => {
      this.nowMs += CHECK_INTERVAL_MS;
      this.checkTables();
      this.closeOverdue();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  private checkTables(): void {
    const previous = this.servedAtMs;
    this.servedAtMs = new Map();
    for (const table of this.node.topology().topology.tables) {
      const servedAtMs = this.node.sentinel.shouldClientsLeave(table)
        ? previous.get(table.tableId)
        : this.nowMs;
      if (servedAtMs === undefined) continue;
      if (this.nowMs - servedAtMs < this.settings.isolationTimeoutMs)
        this.servedAtMs.set(table.tableId, servedAtMs);
      else this.disconnectClients(table);
    }
  }

  private disconnectClients({ tableId, name }: TableInfo): void {
    const clients = [...this.node.view.clients.all].filter(
      (client) => client.context.currentTable?.tableId === tableId && shouldMove(client),
    );
    for (const { connection, blocked } of clients) {
      connection.closeAfterReplies();
      const waitMs = blocked.isWaiting ? 0 : this.settings.requestTimeoutMs + CHECK_INTERVAL_MS;
      this.closing.set(connection, this.nowMs + waitMs);
    }
    if (clients.length > 0)
      this.env.log.warn('disconnecting clients because this node cannot reach the leaders of their table', {
        table: name,
        clients: clients.length,
      });
  }

  private closeOverdue(): void {
    for (const [connection, deadlineMs] of this.closing) {
      if (deadlineMs > this.nowMs) continue;
      this.closing.delete(connection);
      connection.kill();
    }
  }
}

/** Redis Cluster clients find other nodes on their own, and a client that sent READONLY has chosen this node. */
function shouldMove({ pubsub, port, isReplicaPort, allowFollowerRead }: ClientInfo): boolean {
  return pubsub.isSubscribed || isReplicaPort || (port === 'plain' && !allowFollowerRead);
}
