/**
 * Number of keys of each table, for INFO: monitors ask every second, so it must cost next to nothing.
 *
 * The plain port reports whole tables. For a slot with a replica on this node, leader or not, that replica's count is used: it lags behind the
 * leader's by a moment. Other slots are asked for their size, at most every `ASKED_EVERY_MS`; until they answer, their last answer is used. The
 * cluster port reports the slots that this node leads, as a node of a Redis Cluster does.
 *
 * The number of keys that expire isn't counted anywhere: it is estimated from a sample of those in memory, and exact when there are few.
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

const ASKED_EVERY_MS = 5000;
/** Longest time that the first INFO waits for answers. */
const ANSWERED_MS = 500;
/** Records that are sampled for one INFO, over all slots. */
const SAMPLED_MAX = 4000;
const SAMPLED_MIN = 4;
const DBSIZE = [Buffer.from('dbsize')];

interface Size extends ExpirySample {
  readonly keys: number;
}

type Line = readonly [field: string, value: string];

export type InfoClient = Pick<Session, 'port' | 'current'>;

export class Keyspace {
  /** Keys of slots without a replica here, by group. */
  private readonly elsewhere = new Map<number, number>();
  private askedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * The lines of two sections, without empty tables. `databases` has what the client can select by a number, as copying tools do with each
   * line. `tables` has the named tables.
   */
  async sections(node: Node, { port, current }: InfoClient): Promise<{ databases: Line[]; tables: Line[] }> {
    if (port === 'plain') await this.askElsewhere(node);
    const each = Math.max(SAMPLED_MIN, Math.floor(SAMPLED_MAX / Math.max(1, [...node.replicas.all].length)));
    const databases: Line[] = [];
    const tables: Line[] = [];
    for (const table of userTables(node.topology().topology.tables)) {
      const size = table.groups
        .map(({ groupId }) => this.sizeOf(node, groupId, port, each))
        .reduce(add, EMPTY);
      if (size.keys === 0) continue;
      const number = current.listedNumber(table);
      if (number !== undefined) databases.push([`db${number}`, sizeText(size)]);
      if (databaseNumber(table) === undefined && (current.isOperator || current.mayGrant(table.name)))
        tables.push([`table_${table.name}`, `id=${table.tableId},${sizeText(size)}`]);
    }
    return { databases, tables };
  }

  private sizeOf(node: Node, groupId: number, port: Port, sampled: number): Size {
    const slot = node.replicas.get(groupId);
    if (slot === undefined)
      return { ...EMPTY, keys: port === 'plain' ? (this.elsewhere.get(groupId) ?? 0) : 0 };
    if (port === 'cluster' && !slot.isLeader) return EMPTY;
    return { keys: slot.state.keys, ...sampleExpiries(slot.state, node.wallMs(), sampled) };
  }

  private async askElsewhere(node: Node): Promise<void> {
    const groups = [...node.topology().groups()].map(({ group }) => group.groupId);
    const absent = new Set(groups.filter((groupId) => node.replicas.get(groupId) === undefined));
    const nowMs = node.monotonicMs();
    if (absent.size === 0 || nowMs - this.askedAtMs < ASKED_EVERY_MS) return;
    this.askedAtMs = nowMs;
    for (const groupId of this.elsewhere.keys()) if (!absent.has(groupId)) this.elsewhere.delete(groupId);
    const isFirst = this.elsewhere.size === 0;
    const answered = Promise.all([...absent].map((groupId) => this.ask(node, groupId)));
    if (isFirst) await Promise.race([answered, pause(node.router.env, ANSWERED_MS)]);
  }

  private ask(node: Node, groupId: number): Promise<void> {
    return new Promise((resolve) => {
      const session = new SessionQueue(node.router, `${node.incarnation}:keyspace`);
      session.execute(groupId, {
        kind: 'read',
        here: false,
        group: { kind: 'lone', commands: [DBSIZE] },
        done: (outcome) => {
          const reply: Reply | undefined = outcome.kind === 'done' ? outcome.replies[0] : undefined;
          if (reply?.kind === 'integer') this.elsewhere.set(groupId, Number(reply.value));
          resolve();
        },
      });
    });
  }
}

const EMPTY: Size = { keys: 0, expiring: 0, ttlMs: 0, withExpiringFields: 0 };

function sizeText({ keys, expiring, ttlMs, withExpiringFields }: Size): string {
  const ttl = expiring === 0 ? 0 : Math.round(ttlMs / expiring);
  return `keys=${keys},expires=${Math.round(expiring)},avg_ttl=${ttl},subexpiry=${Math.round(withExpiringFields)}`;
}

function add(one: Size, other: Size): Size {
  return {
    keys: one.keys + other.keys,
    expiring: one.expiring + other.expiring,
    ttlMs: one.ttlMs + other.ttlMs,
    withExpiringFields: one.withExpiringFields + other.withExpiringFields,
  };
}
