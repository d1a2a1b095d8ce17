/**
 * The metadata store of the built-in placement manager (PM), which runs inside every data node. It provides
 * etcd-like transactions, watches and leader election without an external etcd. The metadata is kept in a
 * dedicated slot, a Raft-replicated shard (`cluster/metadata-slot.ts`), of which this node may or may not
 * have a replica.
 *
 * PM leadership follows Raft leadership. The PM on the slot's leader is elected once the local replica has
 * applied an entry from its own term, at which point it has every decision of previous PMs. It then writes
 * its address to the leader key, and the revision of that record fences all of its writes. A deposed PM can
 * no longer write: the slot rejects its new proposals, and those in flight fail the comparison against the
 * newer leader key.
 *
 * Transactions run one at a time. After an unknown outcome, a read reveals what happened, because it waits
 * until all earlier proposals are either applied or lost.
 *
 * A PM on a node without a replica never becomes the leader, but knows the leader's address.
 */

import {
  COMPARE_FAILED,
  decodeRevision,
  decodeRow,
  type MetadataRows,
  type MetadataSlot,
  RECORD_ROW_PREFIX,
  REVISION_ROW,
  rowNameToRecordKey,
} from '../../cluster/metadata-slot.js';
import { type Env, pause, type Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import {
  type Campaign,
  type CampaignHandlers,
  LEADER_KEY,
  type MetadataStore,
  type StoreChange,
  type StoreCompare,
  StoreError,
  type StoreRecord,
  type StoreView,
  type StoreWrite,
  type TxnResult,
  type Watch,
  type WatchHandlers,
} from '../store.js';
import { RevisionedMap, WatchList } from './in-memory.js';

/**
 * The polling interval for conditions that raise no event: another node becoming the leader, and a failed
 * election attempt.
 */
const POLL_MS = 250;
const RESIGN_TIMEOUT_MS = 500;

export class SlotStore implements MetadataStore {
  /**
   * A cache of the local replica's metadata. It never moves backward, so a new replica is ignored until it
   * has caught up.
   */
  private readonly map = new RevisionedMap();
  private readonly watches: WatchList;
  private txnQueue: Promise<unknown> = Promise.resolve();
  private activeCampaign: SlotCampaign | undefined;
  private timer: Timer | undefined;
  private isClosed = false;
  private groupId: number | undefined;
  /**
   * True from when the slot is replaced by a new one, as happens when lost metadata is recovered, until the
   * watchers have been sent a snapshot of the new slot.
   */
  private needsSnapshot = false;

  constructor(
    private readonly slot: MetadataSlot,
    private readonly env: Env,
  ) {
    invariant(slot.onChange === undefined, 'the metadata slot is already in use by another store');
    this.watches = new WatchList(env);
    // This runs right after an entry is applied or the leader changes. Proposing is not allowed at that
    // point, so the refresh is deferred.
    slot.onChange = () => {
      this.syncFromReplica();
      env.defer(() => this.refresh());
    };
    this.syncFromReplica();
    this.pollLater();
  }

  get unavailableReason(): string | undefined {
    return this.slot.leaderAddress === undefined
      ? "the placement manager's metadata slot has no leader"
      : undefined;
  }

  async get(key: string): Promise<StoreRecord | undefined> {
    await this.catchUp();
    return this.map.get(key);
  }

  async list(prefix: string): Promise<StoreView> {
    await this.catchUp();
    return this.map.list(prefix);
  }

  txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    const result = this.txnQueue.then(() => this.run(compares, writes));
    this.txnQueue = result.catch(() => undefined);
    return result;
  }

  watch(prefix: string, handlers: WatchHandlers): Watch {
    return this.watches.add(prefix, this.map.list(prefix), handlers);
  }

  campaign(candidate: string, handlers: CampaignHandlers): Campaign {
    const activeCampaign = new SlotCampaign(this, this.slot, this.env, candidate, handlers);
    this.activeCampaign = activeCampaign;
    this.env.defer(() => activeCampaign.refresh());
    return activeCampaign;
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.slot.onChange = undefined;
    this.timer?.cancel();
    this.activeCampaign?.stop();
    this.watches.clear();
  }

  private async run(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    const plainCompares = compares.map(({ key, revision }) => ({ key, revision }));
    // `atMs` is a lower bound for this write's revision. A new slot's revisions must exceed those of the slot
    // that it replaces, even if a clock was ahead.
    const atMs = Math.max(Math.floor(this.env.wallMs()), this.map.revision + 1);
    const outcome = await this.slot.propose({ atMs, compares: plainCompares, writes });
    if (outcome.kind === 'unknown') throw new StoreError('the metadata slot has not confirmed the write yet');
    if (outcome.kind === 'rejected')
      throw new StoreError(`the metadata slot rejected the write: ${outcome.reason}`, outcome.isPermanent);
    if (outcome.revision === COMPARE_FAILED) return { kind: 'conflict' };
    this.refresh();
    return { kind: 'committed', revision: outcome.revision };
  }

  private async catchUp(): Promise<void> {
    if (!(await this.slot.catchUp()))
      throw new StoreError(this.unavailableReason ?? 'the metadata slot is not responding');
    this.refresh();
  }

  private refresh(): void {
    if (this.isClosed) return;
    this.syncFromReplica();
    this.activeCampaign?.refresh();
  }

  private syncFromReplica(): void {
    const { groupId = this.groupId } = this.slot;
    if (groupId !== this.groupId) this.switchGroup(groupId);
    const rows = this.slot.rows();
    const revision = decodeRevision(rows?.get(REVISION_ROW));
    if (rows !== undefined && revision > this.map.revision) this.applyRows(rows, revision);
  }

  /**
   * Switches to another Raft group and discards the records of the previous one. The new group's rows are
   * used once their revision exceeds the old revision.
   */
  private switchGroup(groupId: number | undefined): void {
    this.needsSnapshot = this.groupId !== undefined;
    this.groupId = groupId;
    const { revision } = this.map;
    const deleted = this.map.list('').records.map(({ key }) => ({ kind: 'delete', key, revision }) as const);
    this.map.apply(deleted);
    this.map.revision = revision;
  }

  private applyRows(rows: MetadataRows, revision: number): void {
    const changes: StoreChange[] = [];
    const deleted = new Set(this.map.list('').records.map(({ key }) => key));
    for (const name of rows.namesWithPrefix(RECORD_ROW_PREFIX)) {
      const row = rows.get(name)!;
      const key = rowNameToRecordKey(name);
      deleted.delete(key);
      invariant(
        decodeRevision(row) <= revision,
        'record revision exceeds the revision of the metadata slot',
        { key, revision },
      );
      if (decodeRevision(row) !== this.map.get(key)?.revision)
        changes.push({ kind: 'put', record: { key, ...decodeRow(row) } });
    }
    for (const key of deleted) changes.push({ kind: 'delete', key, revision });
    this.map.apply(changes);
    this.map.revision = revision;
    if (this.needsSnapshot) this.watches.restart((prefix) => this.map.list(prefix));
    else this.watches.publish(changes);
    this.needsSnapshot = false;
  }

  private pollLater(): void {
    this.timer = this.env.after(POLL_MS, () => {
      this.refresh();
      if (!this.isClosed) this.pollLater();
    });
  }
}

class SlotCampaign implements Campaign {
  /** The term in which this PM was elected or is campaigning, or 0 if there is none. */
  private term = 0;
  private heldFence: StoreCompare | undefined;
  private isCampaigning = false;
  private isStopped = false;
  /** The leader address that was last passed to `onLeader`, or null before the first call. */
  private reportedLeader: string | undefined | null = null;

  constructor(
    private readonly store: SlotStore,
    private readonly slot: MetadataSlot,
    private readonly env: Env,
    private readonly candidate: string,
    private readonly handlers: CampaignHandlers,
  ) {}

  refresh(): void {
    if (this.isStopped) return;
    const { leaderTerm } = this.slot;
    if (leaderTerm !== this.term) {
      this.term = leaderTerm;
      if (this.heldFence !== undefined) {
        this.heldFence = undefined;
        this.handlers.onLost('this node is no longer the leader of the metadata slot');
      }
    }
    if (leaderTerm !== 0 && this.heldFence === undefined && !this.isCampaigning)
      void this.attempt(leaderTerm);
    this.reportLeader();
  }

  stop(): void {
    this.isStopped = true;
  }

  async resign(): Promise<void> {
    this.isStopped = true;
    const { heldFence } = this;
    this.heldFence = undefined;
    if (heldFence === undefined) return;
    // Release the leader key early. This fails without a quorum, but in that case no other PM can be elected
    // either.
    const deletion = this.store.txn([heldFence], [{ kind: 'delete', key: LEADER_KEY }]);
    await Promise.race([deletion.catch(() => undefined), pause(this.env, RESIGN_TIMEOUT_MS)]);
  }

  /** Writes this PM's address to the leader key. After a failure, the next `refresh` tries again. */
  private async attempt(term: number): Promise<void> {
    this.isCampaigning = true;
    try {
      const result = await this.store.txn([], [{ kind: 'put', key: LEADER_KEY, value: this.candidate }]);
      if (this.isStopped || this.slot.leaderTerm !== term || result.kind === 'conflict') return;
      this.heldFence = { key: LEADER_KEY, revision: result.revision };
      this.reportLeader();
      this.handlers.onElected(this.heldFence);
    } catch (error) {
      this.env.log.warn('PM leader election attempt failed; will retry', { why: String(error) });
    } finally {
      this.isCampaigning = false;
    }
  }

  private reportLeader(): void {
    const leader = this.heldFence === undefined ? this.slot.leaderAddress : this.candidate;
    if (leader === this.reportedLeader) return;
    this.reportedLeader = leader;
    this.handlers.onLeader(leader);
  }
}
