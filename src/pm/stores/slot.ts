/**
 * The store of a manager that runs in a node: its metadata is a slot of its own (cluster/metadata-slot.ts), of which this node may or may not
 * have a replica.
 *
 * The manager whose node leads the slot is elected, once the replica there has applied an entry of its own term: then it has all that any earlier
 * manager decided. It writes its address under the leader's key, and the record's revision fences all of its writes. A manager whose node was
 * deposed can write no more: the slot refuses its new writes, and those under way fail their compare with a newer leader's key.
 *
 * Transactions run one after another. After an unknown outcome a read shows what happened: it waits until all earlier proposals are applied or lost.
 *
 * A manager without a replica here never leads; it knows the address of the one that does.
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

/** Polling interval for what raises no event: that another node leads, and that an attempt to be elected failed. */
const POLL_MS = 250;
const RESIGN_TIMEOUT_MS = 500;

export class SlotStore implements MetadataStore {
  /** The metadata of the replica here. It only moves forward: a new replica is ignored until it has caught up. */
  private readonly map = new RevisionedMap();
  private readonly watches: WatchList;
  private txnQueue: Promise<unknown> = Promise.resolve();
  private activeCampaign: SlotCampaign | undefined;
  private timer: Timer | undefined;
  private isClosed = false;
  private groupId: number | undefined;
  /** True after the slot was replaced by a new one, until watchers have been sent a snapshot of that. */
  private needsSnapshot = false;

  constructor(
    private readonly slot: MetadataSlot,
    private readonly env: Env,
  ) {
    invariant(slot.onChange === undefined, 'the metadata slot is already in use by another store');
    this.watches = new WatchList(env);
    // Called when an entry was just applied or the leader has changed: nothing may be proposed in the middle of that.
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
    // `atMs` is the least revision for this write. A new slot's revisions must exceed those of the slot it replaces, even if a clock was ahead.
    const atMs = Math.max(Math.floor(this.env.wallMs()), this.map.revision + 1);
    const outcome = await this.slot.propose({ atMs, compares: plainCompares, writes });
    if (outcome.kind === 'unknown') throw new StoreError('the metadata slot has not confirmed the write yet');
    if (outcome.kind === 'refused')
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

  /** Switches to another group and forgets the records of the earlier one. The new rows are taken once their revision exceeds the old one. */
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
  /** The term for which this manager was elected, or tries to be; 0: none. */
  private term = 0;
  private heldFence: StoreCompare | undefined;
  private isCampaigning = false;
  private isStopped = false;
  /** The leader's address that `onLeader` last got; null before its first call. */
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
    // Frees the key early. Without a majority that fails, but then no other manager can be elected either.
    const deletion = this.store.txn([heldFence], [{ kind: 'delete', key: LEADER_KEY }]);
    await Promise.race([deletion.catch(() => undefined), pause(this.env, RESIGN_TIMEOUT_MS)]);
  }

  /** Writes this manager's address under the leader's key. After a failure the next `refresh` tries again. */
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
