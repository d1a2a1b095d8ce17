/**
 * Reads the new entries of every followed group. Committed entries are the same on all replicas, so any copy will
 * do, even that of a replica which was moved away, merged or dropped. Entries that no node has any more cause a gap.
 */
import type { LogRead } from '../../cluster/log-copies.js';
import { NotReadable } from '../../rpc/services/backup-service.js';
import type { Env } from '../../runtime/env.js';
import { maxOf } from '../../util/lists.js';
import { EntryFrameDecoder } from '../catalog/entry-frames.js';
import { type GroupHistory, groupsOf, type TableHistory } from '../catalog/history.js';
import type { BackupNode, NodeCopy, Survey } from './cluster-source.js';
import type { FollowLimits } from './limits.js';
import type { LogPacker } from './log-packer.js';
import { copiesOf } from './restore-points.js';
import { isFollowed, openGap, stopFollowing } from './table-events.js';

export const LOG_DISCARDED =
  'the nodes discarded part of its log before it was backed up (see binlog-bytes-max), or were salvaged';
const LOG_REWRITTEN =
  'a salvage, an unsafe recovery or a write to a corrupt key has made its data differ from its log';

interface Read {
  readonly table: TableHistory;
  readonly group: GroupHistory;
  readonly copy: NodeCopy;
}

/** The outcome of each copy that was tried. */
type Attempts = Map<NodeCopy, 'read' | 'gone' | 'diverged'>;

export class LogFollower {
  /** Since when the next entry of a group has been nowhere to be found. */
  private readonly missingSinceMs = new WeakMap<GroupHistory, number>();

  constructor(
    private readonly env: Env,
    private readonly packer: LogPacker,
    private readonly limits: FollowLimits,
  ) {}

  /** Returns the tables that have been read as far as the survey reaches. */
  async catchUp(tables: readonly TableHistory[], survey: Survey): Promise<ReadonlySet<TableHistory>> {
    const attempts: Attempts = new Map();
    // Each round may find new groups, or copies that cannot be read.
    for (
      let reads = planReads(tables, survey, attempts);
      reads.length > 0;
      reads = planReads(tables, survey, attempts)
    )
      for (const [node, ofNode] of Map.groupBy(reads, ({ copy }) => copy.node))
        await this.read(node, ofNode, attempts);
    const caughtUp = new Set<TableHistory>();
    for (const table of tables) if (await this.review(table, survey, attempts)) caughtUp.add(table);
    return caughtUp;
  }

  private async read(node: BackupNode, reads: readonly Read[], attempts: Attempts): Promise<void> {
    const byReplica = new Map(reads.map((read) => [read.copy.replicaId, read]));
    const frames = new EntryFrameDecoder();
    for (const { copy } of reads) attempts.set(copy, 'read');
    try {
      for await (const { replicaId, entries, isGone, hasDiverged } of node.readLogs(reads.map(toLogRead))) {
        const { table, group, copy } = byReplica.get(replicaId)!;
        if (isGone || hasDiverged) attempts.set(copy, isGone ? 'gone' : 'diverged');
        else this.packer.add(table, group, frames.add(entries!));
        await this.packer.commitIfFull();
      }
    } catch (error) {
      if (!(error instanceof NotReadable)) throw error;
    }
  }

  private async review(table: TableHistory, survey: Survey, attempts: Attempts): Promise<boolean> {
    const salvagedMs = maxOf(copiesOf(table, survey).map((copy) => copy.salvagedMs));
    if (salvagedMs > (table.salvagedMs ?? 0)) {
      table.salvagedMs = salvagedMs;
      return this.startOver(table);
    }
    let isCaughtUp = true;
    for (const group of groupsOf(table)) {
      const copies = survey.copies.get(group.groupId) ?? [];
      if (copies.some((copy) => attempts.get(copy) === 'diverged')) return this.startOver(table);
      if (!isFollowed(group)) continue;
      const isMissing = isNextEntryMissing(table, group, survey, attempts);
      if (!isMissing) this.missingSinceMs.delete(group);
      if (isMissing && this.hasWaitedFor(group, survey)) {
        await this.packer.flush();
        stopFollowing(group);
        openGap(table, LOG_DISCARDED);
      } else if (isMissing || copies.some(({ committedIndex }) => committedIndex > group.lastIndex))
        isCaughtUp = false;
    }
    return isCaughtUp;
  }

  /** Forgets a table's groups, because its data no longer follows from the entries that were stored. */
  async startOver(table: TableHistory): Promise<false> {
    await this.packer.flush();
    table.groups = {};
    openGap(table, LOG_REWRITTEN);
    return false;
  }

  /** One survey is not enough, because it does not see all nodes at the same instant. */
  private hasWaitedFor(group: GroupHistory, { errors }: Survey): boolean {
    const nowMs = this.env.monotonicMs();
    const sinceMs = this.missingSinceMs.get(group);
    if (sinceMs === undefined) this.missingSinceMs.set(group, nowMs);
    else if (errors.length === 0 || nowMs >= sinceMs + this.limits.absenceMsMax)
      return this.missingSinceMs.delete(group);
    return false;
  }
}

function planReads(tables: readonly TableHistory[], { copies }: Survey, attempts: Attempts): Read[] {
  return tables.flatMap((table) =>
    groupsOf(table)
      .filter(isFollowed)
      .flatMap((group) => {
        const next = group.lastIndex + 1;
        const [copy] = (copies.get(group.groupId) ?? [])
          .filter((one) => !attempts.has(one) && one.firstIndex <= next && next <= one.committedIndex)
          .sort((one, other) => other.committedIndex - one.committedIndex);
        return copy === undefined ? [] : [{ table, group, copy }];
      }),
  );
}

function toLogRead({ group, copy }: Read): LogRead {
  const { replicaId, committedIndex: lastIndex } = copy;
  return { replicaId, afterIndex: group.lastIndex, afterTerm: group.lastTerm, lastIndex };
}

function isNextEntryMissing(
  table: TableHistory,
  group: GroupHistory,
  { view, copies }: Survey,
  attempts: Attempts,
): boolean {
  const next = group.lastIndex + 1;
  const all = copies.get(group.groupId) ?? [];
  const holders = all.filter(({ lastIndex }) => lastIndex >= next);
  if (holders.length > 0)
    return holders.every((copy) => copy.firstIndex > next || attempts.get(copy) === 'gone');
  // A group that was merged away must have logged that.
  return view.tableById(table.settings.tableId) !== undefined && view.isGroupGone(group.groupId);
}
