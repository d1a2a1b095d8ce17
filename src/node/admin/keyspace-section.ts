/**
 * The key counts of each table, for the Keyspace and Tables sections of INFO. A table is a keyspace, like a
 * Redis database, and is divided into slots (shards) that may be on different nodes. Monitoring tools poll
 * every second, so the counts must be very cheap to compute.
 *
 * The result depends on the port to which the client is connected:
 * - The standalone port (`'plain'`), on which the whole cluster looks like a single Redis server, reports
 *   entire tables. If this node has a replica of a slot, its count is used, even though a follower may lag
 *   slightly behind the leader. Other slots are queried at most once every `REFRESH_INTERVAL_MS`, and their
 *   previous count is used until they reply.
 * - The cluster port, which serves Redis Cluster clients, reports only the slots that this node leads, like a
 *   Redis Cluster node.
 *
 * The number of keys with an expiry is not tracked. It is estimated from a sample of the keys in memory, and
 * is exact if there are few of them.
 */

import { databaseNumber } from '../../cluster/databases.js';
import { userTables } from '../../cluster/manager-table.js';
import type { Session } from '../../commands/server/session.js';
import type { Reply } from '../../resp/reply.js';
import { pause } from '../../runtime/env.js';
import { type ExpirySample, sampleExpiries } from '../../slot/state/expiry/expiry-sample.js';
import type { Port } from '../clients/session.js';
import type { Node } from '../node.js';
import { SessionQueue } from '../routing/session-queue.js';

const REFRESH_INTERVAL_MS = 5000;
/** Maximum time that the first INFO waits for the counts of remote slots. */
const FIRST_REFRESH_TIMEOUT_MS = 500;
/** Number of records sampled for one INFO, across all slots. */
const SAMPLED_MAX = 4000;
const SAMPLED_MIN = 4;
const DBSIZE = [Buffer.from('dbsize')];

interface KeyCounts extends ExpirySample {
  readonly keys: number;
}

type InfoField = readonly [field: string, value: string];

export type InfoClient = Pick<Session, 'port' | 'isReplicaPort' | 'context' | 'tableLimit'>;

export class KeyspaceSection {
  /** Key counts of the slots that have no replica on this node, by Raft group id. */
  private readonly remoteKeyCounts = new Map<number, number>();
  private refreshedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the fields of both sections, omitting empty tables. `databases` lists the tables that the client
   * can select by number. `tables` lists the named tables.
   */
  async sections(
    node: Node,
    { port, context }: InfoClient,
  ): Promise<{ databases: InfoField[]; tables: InfoField[] }> {
    if (port === 'plain') await this.refreshRemoteCounts(node);
    const samplesPerSlot = Math.max(
      SAMPLED_MIN,
      Math.floor(SAMPLED_MAX / Math.max(1, [...node.replicas.all].length)),
    );
    const databases: InfoField[] = [];
    const tables: InfoField[] = [];
    for (const table of userTables(node.topology().topology.tables)) {
      const size = table.groups
        .map(({ groupId }) => this.countSlotKeys(node, groupId, port, samplesPerSlot))
        .reduce(add, EMPTY);
      if (size.keys === 0) continue;
      const number = context.listedDatabaseNumber(table);
      if (number !== undefined) databases.push([`db${number}`, formatKeyCounts(size)]);
      if (databaseNumber(table) === undefined && (context.isOperator || context.mayGrant(table.name)))
        tables.push([`table_${table.name}`, `id=${table.tableId},${formatKeyCounts(size)}`]);
    }
    return { databases, tables };
  }

  private countSlotKeys(node: Node, groupId: number, port: Port, sampleCount: number): KeyCounts {
    const slot = node.replicas.get(groupId);
    if (slot === undefined)
      return { ...EMPTY, keys: port === 'plain' ? (this.remoteKeyCounts.get(groupId) ?? 0) : 0 };
    if (port === 'cluster' && !slot.isLeader) return EMPTY;
    return { keys: slot.state.keys, ...sampleExpiries(slot.state, node.wallMs(), sampleCount) };
  }

  private async refreshRemoteCounts(node: Node): Promise<void> {
    const groups = [...node.topology().groups()].map(({ group }) => group.groupId);
    const remoteGroupIds = new Set(groups.filter((groupId) => node.replicas.get(groupId) === undefined));
    const nowMs = node.monotonicMs();
    if (remoteGroupIds.size === 0 || nowMs - this.refreshedAtMs < REFRESH_INTERVAL_MS) return;
    this.refreshedAtMs = nowMs;
    for (const groupId of this.remoteKeyCounts.keys())
      if (!remoteGroupIds.has(groupId)) this.remoteKeyCounts.delete(groupId);
    const isFirst = this.remoteKeyCounts.size === 0;
    const allReplied = Promise.all([...remoteGroupIds].map((groupId) => this.fetchKeyCount(node, groupId)));
    if (isFirst) await Promise.race([allReplied, pause(node.router.env, FIRST_REFRESH_TIMEOUT_MS)]);
  }

  private fetchKeyCount(node: Node, groupId: number): Promise<void> {
    return new Promise((resolve) => {
      const session = new SessionQueue(node.router, `${node.incarnation}:keyspace`);
      session.execute(groupId, {
        kind: 'read',
        allowFollowerRead: false,
        body: { kind: 'pipelined', commands: [DBSIZE] },
        done: (outcome) => {
          const reply: Reply | undefined = outcome.kind === 'done' ? outcome.replies[0] : undefined;
          if (reply?.kind === 'integer') this.remoteKeyCounts.set(groupId, Number(reply.value));
          resolve();
        },
      });
    });
  }
}

const EMPTY: KeyCounts = { keys: 0, expiring: 0, ttlMs: 0, withExpiringFields: 0 };

function formatKeyCounts({ keys, expiring, ttlMs, withExpiringFields }: KeyCounts): string {
  const ttl = expiring === 0 ? 0 : Math.round(ttlMs / expiring);
  return `keys=${keys},expires=${Math.round(expiring)},avg_ttl=${ttl},subexpiry=${Math.round(withExpiringFields)}`;
}

function add(a: KeyCounts, b: KeyCounts): KeyCounts {
  return {
    keys: a.keys + b.keys,
    expiring: a.expiring + b.expiring,
    ttlMs: a.ttlMs + b.ttlMs,
    withExpiringFields: a.withExpiringFields + b.withExpiringFields,
  };
}
