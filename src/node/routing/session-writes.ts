/**
 * The writes of one session that WAIT must account for (`node/routing/wait-command.ts`).
 *
 * A write implies the earlier writes to its group only if they are from the same term, or are committed. In an
 * async group, the last write of each term is therefore kept until it is known to be committed.
 */
import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { TermProgress } from '../../slot/apply/term-history.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import type { PartPosition } from '../../slot/requests/request.js';
import { LOG_END } from '../../slot/requests/wait-acks.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { AsyncCommits } from './async-commits.js';
import type { DistTxn } from './dist-txn.js';

export interface SessionWrite {
  readonly groupId: number;
  readonly tableId: number | undefined;
  readonly at: LogPosition;
  /** Undefined in a quorum table, whose writes are committed before they are acknowledged. */
  readonly progress: TermProgress | undefined;
}

/** The number of groups that the largest table can have. */
const WRITES_MAX = HASH_SLOTS;
const ALL_LOST: TermProgress = { committedIndex: 0, isFinal: true };

export class SessionWrites {
  private readonly latest = new Map<number, SessionWrite>();
  /** The committed parts whose entries are not known, until a later write to their group implies them. */
  private unlocated: Map<number, SessionWrite> | undefined;
  private earlier: SessionWrite[] = [];
  private reported: ReadonlySet<SessionWrite> | undefined;

  constructor(private readonly commits: Pick<AsyncCommits, 'follow'>) {}

  /** `table` is undefined if the group has already left the topology. */
  add(groupId: number, table: TableInfo | undefined, at: LogPosition): void {
    if (this.reported !== undefined) this.forget(this.reported);
    if (at.index === LOG_END.index) {
      this.unlocated ??= new Map();
      this.unlocated.set(groupId, { groupId, tableId: table?.tableId, at, progress: undefined });
      return;
    }
    this.unlocated?.delete(groupId);
    const { latest } = this;
    const previous = latest.get(groupId);
    if (previous?.at.term === at.term && previous.at.index >= at.index) return;
    if (previous !== undefined && previous.at.term !== at.term) this.keepUntilCommitted(previous);
    const progress = table?.mode === 'quorum' ? undefined : this.commits.follow(groupId, at);
    latest.set(groupId, { groupId, tableId: table?.tableId, at, progress });
    if (latest.size <= WRITES_MAX) return;
    const oldest = latest.values().next().value!;
    latest.delete(oldest.groupId);
    this.keepUntilCommitted(oldest);
  }

  list(): readonly SessionWrite[] {
    return [
      ...this.earlier.filter((write) => fateOf(write) !== 'committed'),
      ...this.latest.values(),
      ...(this.unlocated?.values() ?? []),
    ];
  }

  /**
   * Records that the client has been told of a loss among these writes. They are kept until the session's next
   * write, so that repeating WAIT cannot turn the failure into a success.
   */
  onLossReported(writes: readonly SessionWrite[]): void {
    this.reported = new Set(writes);
  }

  private forget(writes: ReadonlySet<SessionWrite>): void {
    this.reported = undefined;
    this.earlier = this.earlier.filter((write) => !writes.has(write));
    for (const [groupId, write] of this.latest) if (writes.has(write)) this.latest.delete(groupId);
  }

  private keepUntilCommitted(write: SessionWrite): void {
    const { earlier } = this;
    while (earlier.length > 0 && fateOf(earlier.at(-1)!) === 'committed') earlier.pop();
    if (fateOf(write) !== 'committed') earlier.push(write);
    // Writes that are no longer tracked must not pass for replicated.
    if (earlier.length > WRITES_MAX) this.earlier = [{ ...write, progress: ALL_LOST }];
  }
}

/**
 * Returns the slots other than its anchor in which a transaction may have parts. This is for a reply that does not list them,
 * because it was large or was recovered after a failover. In a mixed cluster, the anchor's log has the whole transaction.
 */
export function possibleParts(
  anchorId: number,
  { commands }: DistTxn,
  topology: Pick<TopologyView, 'featureLevel' | 'tableById'>,
): readonly PartPosition[] {
  if (topology.featureLevel < PARTS_LEVEL) return [];
  const tableIds = new Set(
    commands.flatMap(({ tableId, argv }) => [tableId, keyInOtherDatabase(argv)?.tableId ?? tableId]),
  );
  return [...tableIds]
    .flatMap((tableId) => topology.tableById(tableId)?.groups ?? [])
    .filter(({ groupId }) => groupId !== anchorId)
    .map(({ groupId }) => ({ groupId, at: LOG_END }));
}

export function fateOf({ at, progress }: SessionWrite): 'committed' | 'lost' | 'undecided' {
  if (progress === undefined || at.index <= progress.committedIndex) return 'committed';
  return progress.isFinal ? 'lost' : 'undecided';
}
