/**
 * Remembers when each group last changed its leader or its keys, as far as this node knows. A cluster client may still have a
 * list of masters from before that (`node/clients/redis-cluster/cluster-scan.ts`).
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Leadership } from './route.js';

const QUERY_INTERVAL_MS = 10_000;

interface GroupHistory {
  nodeId: number | undefined;
  changedAtMs: number;
  queriedAtMs: number;
}

export class LeaderHistory {
  private readonly groups = new Map<number, GroupHistory>();
  private tables = new Map<number, TableInfo>();

  constructor(private readonly env: Env) {}

  /** The leader of a later term may have had a predecessor that this process has not seen. */
  onLeader(groupId: number, { nodeId, term }: Leadership): void {
    const group = this.of(groupId);
    const hasChanged = group.nodeId === undefined ? term > 1 : group.nodeId !== nodeId;
    if (hasChanged) group.changedAtMs = this.env.monotonicMs();
    group.nodeId = nodeId;
  }

  /** A split or merge can give keys to another node without any group changing its leader. */
  topologyChanged(tables: readonly TableInfo[]): void {
    for (const { tableId, groups } of tables) {
      const before = this.tables.get(tableId)?.groups ?? groups;
      if (before === groups) continue;
      if (
        before.length !== groups.length ||
        groups.some(({ groupId }, at) => groupId !== before[at]!.groupId)
      )
        for (const { groupId } of groups) this.of(groupId).changedAtMs = this.env.monotonicMs();
    }
    this.tables = new Map(tables.map((table) => [table.tableId, table]));
  }

  /** Returns false for a table with a split or merge that has not been published yet. */
  isStable({ tableId, groups }: TableInfo, forMs: number): boolean {
    const sinceMs = this.env.monotonicMs() - forMs;
    const isPublished = (this.tables.get(tableId)?.groups ?? groups).length === groups.length;
    return isPublished && groups.every(({ groupId }) => this.of(groupId).changedAtMs <= sinceMs);
  }

  /** Returns true at most once per `QUERY_INTERVAL_MS` for each group. */
  claimQuery(groupId: number): boolean {
    const [group, nowMs] = [this.of(groupId), this.env.cachedMonotonicMs()];
    if (nowMs - group.queriedAtMs < QUERY_INTERVAL_MS) return false;
    group.queriedAtMs = nowMs;
    return true;
  }

  retain(exists: (groupId: number) => boolean): void {
    for (const groupId of this.groups.keys()) if (!exists(groupId)) this.groups.delete(groupId);
  }

  private of(groupId: number): GroupHistory {
    return this.groups.getOrInsertComputed(groupId, () => ({
      nodeId: undefined,
      changedAtMs: Number.NEGATIVE_INFINITY,
      queriedAtMs: this.env.monotonicMs(),
    }));
  }
}
