/**
 * The participants of an attempt that holds the grants of its slots (`slot/requests/grants.ts`), and commits in one round
 * (`node/txn/commit.ts`). Each attempt has its own id, and asks each slot at most once.
 */
import { every, type Timer } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { isByRange } from '../../slot/model/table-layout.js';
import { GRANT_IDLE_MS_MAX } from '../../slot/requests/grants.js';
import type { BusyReason, Writer } from '../../slot/requests/request.js';
import { maxOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import type { RouteOutcome } from '../routing/route.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';
import { commitParts } from './commit.js';
import { FetchBudget } from './fetched-rows.js';
import { confirmLeaders, LocalParticipant } from './local-participant.js';
import {
  AttemptLost,
  Blocked,
  type CommitOutcome,
  type DeclaredKeys,
  type Part,
  type Participant,
  type Participants,
  Refused,
} from './participant.js';
import {
  ignoreRejection,
  RemoteParticipant,
  RequestedKeys,
  ROWS_PER_FETCH_MAX,
} from './remote-participant.js';
import type { SlotAvailability } from './slot-availability.js';
import type { TxnNode } from './txn-node.js';

export const NO_KEYS: DeclaredKeys = { keys: [], heads: [] };

type Rejection = Extract<RouteOutcome, { kind: 'rejected' }>['reason'];

export class GrantedSlots implements Participants {
  readonly logsEffects = true;
  private readonly joined = new Map<number, LocalParticipant | RemoteParticipant>();
  /** The slots that have been asked for their grant, with the local replica if that was asked. */
  private readonly asked = new Map<number, NodeSlot | undefined>();
  /** The slots that need no release, because they have been sent one or their part. */
  private readonly left = new Set<number>();
  /** The slots that a busy script holds. */
  private readonly busy = new Map<number, BusyReason>();
  /** The keys that have been fetched together with a grant. */
  private readonly sentKeys = new Set<DeclaredKeys>();
  /**
   * The remote slots that need no further confirmation, because they have answered a fetch that was sent after the
   * attempt's last grant and last request. The set is replaced, not cleared, so that a fetch in flight adds to the old one.
   */
  private confirmed = new Set<RemoteParticipant>();
  private readonly budget: FetchBudget;
  private lazyQueue: SessionQueue | undefined;
  private keepAlive: Timer | undefined;
  private isLost = false;
  private isEnded = false;

  constructor(
    private readonly node: TxnNode,
    private readonly availability: SlotAvailability,
    private readonly topology: TopologyView,
    private readonly id: string,
    private readonly startedAtMs: number,
  ) {
    this.budget = new FetchBudget(node.fetchBytesMax);
  }

  get stampMs(): number {
    return maxOf(
      this.joined.values().map(({ stampMs }) => stampMs),
      0,
    );
  }

  find(groupId: number): Participant | undefined {
    if (!this.asked.has(groupId)) {
      const slot = this.node.replicas.get(groupId);
      if (slot?.admission.lockQueue.grants.isFree)
        this.askLocal(slot, false, false, (rejection) => (this.isLost ||= rejection !== undefined));
    }
    const participant = this.joined.get(groupId);
    return participant?.slot === undefined || participant.slot.state.locks.grantee === this.id
      ? participant
      : undefined;
  }

  async join(wanted: ReadonlyMap<number, DeclaredKeys>, countsKeys = false): Promise<void> {
    this.confirmed = new Set();
    const missing = [...wanted].filter(
      ([groupId]) => !this.asked.has(groupId) && !this.availability.isDown(groupId),
    );
    if (missing.length > 0) await this.askAll(missing, countsKeys);
    this.check();
    const loads: Promise<void>[] = [];
    for (const [groupId, keys] of wanted) {
      const load = this.sentKeys.has(keys) ? undefined : this.joined.get(groupId)?.preload(keys);
      if (load !== undefined) loads.push(load);
    }
    if (loads.length === 0) return;
    await Promise.all(loads);
    this.check();
  }

  async require(groupIds: readonly number[], countsKeys = false): Promise<void> {
    await this.join(new Map(groupIds.map((groupId) => [groupId, NO_KEYS])), countsKeys);
    const busyId = groupIds.find((groupId) => this.busy.has(groupId));
    if (busyId !== undefined) throw new Refused(this.busy.get(busyId)!);
    if (groupIds.some((groupId) => !this.joined.has(groupId))) throw new Blocked();
  }

  heldGrants(): { txnId: string; groupIds: readonly number[] } {
    return { txnId: this.id, groupIds: [...this.joined.keys()] };
  }

  /** Resolves once each slot has given its grant or counts as unavailable. */
  private askAll(wanted: readonly (readonly [number, DeclaredKeys])[], countsKeys: boolean): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const isAlone = this.asked.size + wanted.length === 1;
    const pending = new Set(wanted.map(([groupId]) => groupId));
    const settle = (groupId: number, rejection: Rejection | undefined): void => {
      if (!pending.delete(groupId)) return;
      if (rejection === 'busy' || rejection === 'moved')
        reject(new AttemptLost(rejection === 'busy' ? groupId : undefined));
      else if (rejection === 'scriptBusy' || rejection === 'functionBusy') this.busy.set(groupId, rejection);
      else if (rejection !== undefined && !this.isEnded) this.giveUp(groupId);
      if (pending.size === 0) resolve();
    };
    for (const [groupId, keys] of wanted) {
      const slot = this.node.replicas.get(groupId);
      if (slot?.isLeader) this.askLocal(slot, isAlone, countsKeys, (rejection) => settle(groupId, rejection));
      else
        this.askRemote(groupId, keys, isAlone, countsKeys).then(
          (rejection) => settle(groupId, rejection),
          reject,
        );
    }
    // No other transaction of a table with one slot could run instead.
    const mustGiveWay = !isAlone || this.topology.locate(wanted[0]![0])?.table.slots !== 1;
    if (pending.size === 0 || !mustGiveWay) return promise;
    const timer = this.node.env.after(this.availability.patienceMs, () => {
      for (const groupId of pending) settle(groupId, 'timeout');
    });
    return promise.finally(() => timer.cancel());
  }

  private askLocal(
    slot: NodeSlot,
    isAlone: boolean,
    countsKeys: boolean,
    done: (rejection: Rejection | undefined) => void,
  ): void {
    const { env, router } = this.node;
    const { groupId } = slot.descriptor;
    this.asked.set(groupId, slot);
    slot.admission.lockQueue.grants.request({
      txnId: this.id,
      startedAtMs: this.startedAtMs,
      isAlone,
      countsKeys,
      from: undefined,
      isDirect: true,
      expectedRange: this.topology.expectedRange(groupId),
      deadlineMs: env.cachedMonotonicMs() + router.settings.requestTimeoutMs,
      done: (rejection) => {
        if (rejection === undefined) this.onGranted(groupId, new LocalParticipant(slot, false));
        if (rejection === 'moved') router.node.rangeReported(groupId, slot.state.range, this.topology.epoch);
        done(rejection);
      },
    });
  }

  private async askRemote(
    groupId: number,
    wanted: DeclaredKeys,
    isAlone: boolean,
    countsKeys: boolean,
  ): Promise<Rejection | undefined> {
    const { id: txnId, startedAtMs } = this;
    this.asked.set(groupId, undefined);
    const requested = new RequestedKeys();
    const distinct = requested.add(wanted);
    const keys = distinct.keys.length + distinct.heads.length <= ROWS_PER_FETCH_MAX ? distinct : NO_KEYS;
    if (keys === distinct) this.sentKeys.add(wanted);
    const body = internalBatch({ kind: 'grant', txnId, startedAtMs, isAlone, countsKeys, ...keys });
    const { env } = this.node;
    const startMs = env.monotonicMs();
    this.keepAlive ??= every(env, GRANT_IDLE_MS_MAX / 4, this.renewGrants);
    const outcome = await sendToSlot(
      this.queue,
      groupId,
      'write',
      body,
      this.topology.expectedRange(groupId),
    );
    // The slot has given its grant, but could not read the keys. The commands find out which one is at fault.
    const hasNoRows =
      outcome.kind === 'rejected' && (outcome.reason === 'corrupt' || outcome.reason === 'replyTooLarge');
    if (outcome.kind !== 'done' && !hasNoRows)
      return outcome.kind === 'rejected' ? outcome.reason : 'timeout';
    this.availability.onRound(env.monotonicMs() - startMs);
    if (this.left.has(groupId)) {
      // The request may have gone to a new leader after the release.
      void this.send(groupId, 'write', { kind: 'release', txnId });
      return 'timeout';
    }
    const send = async (kind: 'read' | 'write', command: InternalCommand): Promise<RouteOutcome> => {
      const { confirmed } = this;
      const result = await this.send(groupId, kind, command);
      if (command.kind === 'fetch' && result.kind === 'done' && result.replies[0]!.kind === 'array')
        confirmed.add(participant);
      return result;
    };
    const participant: RemoteParticipant = new RemoteParticipant(
      txnId,
      send,
      isByRange(this.topology.locate(groupId)!.table),
      this.budget,
      keys === distinct ? requested : new RequestedKeys(),
      (previousGrantId) => this.node.retainedRows.take(groupId, previousGrantId),
    );
    if (outcome.kind === 'done')
      await Promise.try(() => participant.onFetched(outcome.replies[0]!, keys)).catch(ignoreRejection);
    else await participant.confirm();
    if (this.left.has(groupId)) return 'timeout';
    this.onGranted(groupId, participant);
    return undefined;
  }

  /** A slot may have given a grant whose reply has yet to arrive. */
  private readonly renewGrants = (): void => {
    const fetch = { kind: 'fetch', txnId: this.id, heads: [], keys: [], pages: [] } as const;
    for (const [groupId, slot] of this.asked) {
      if (slot !== undefined || this.left.has(groupId)) continue;
      const participant = this.joined.get(groupId);
      if (participant instanceof RemoteParticipant) participant.confirm().catch(() => (this.isLost = true));
      else void this.send(groupId, 'read', fetch);
    }
  };

  private onGranted(groupId: number, participant: LocalParticipant | RemoteParticipant): void {
    this.joined.set(groupId, participant);
    if (this.lazyQueue !== undefined) this.confirmed = new Set();
  }

  private giveUp(groupId: number): void {
    this.releaseSlot(groupId);
    this.availability.onDown(groupId);
  }

  check(): void {
    for (const { slot } of this.joined.values())
      this.isLost ||= slot !== undefined && slot.state.locks.grantee !== this.id;
    if (this.isLost) throw new AttemptLost();
  }

  confirm(): Promise<void> | undefined {
    this.check();
    const locals = [...this.joined.values()].filter((participant) => participant instanceof LocalParticipant);
    const confirmation = confirmLeaders(locals);
    const releases: Promise<void>[] = [];
    // All grants are held when these are sent, so each slot may go on as soon as it has confirmed its own.
    for (const [groupId, participant] of this.joined) {
      if (!(participant instanceof RemoteParticipant) || this.confirmed.has(participant)) continue;
      this.left.add(groupId);
      releases.push(participant.confirmAndRelease());
    }
    if (confirmation === undefined && releases.length === 0) return undefined;
    return Promise.all([confirmation, ...releases]).then(() => this.check());
  }

  commit(parts: readonly Part[], writer: Writer | undefined): Promise<CommitOutcome> {
    this.check();
    const { env } = this.node;
    const startMs = env.monotonicMs();
    const outcome = commitParts(this.node, this.topology, this.id, parts, (groupId, command, receipts) => {
      const slot = this.asked.get(groupId);
      if (slot === undefined && command.kind === 'part') return this.sendPart(groupId, command);
      if (slot === undefined || (command.kind !== 'part' && !slot.isLeader))
        return this.send(groupId, 'write', command);
      const deadlineMs = this.node.env.cachedMonotonicMs() + this.node.router.settings.requestTimeoutMs;
      const request = {
        session: this.node.session,
        writer,
        kind: 'write',
        allowFollowerRead: false,
        deadlineMs,
      } as const;
      return new Promise((resolve) => {
        // Only a part is tied to this leader.
        const done = (result: RouteOutcome): void =>
          resolve(
            command.kind !== 'part' && result.kind === 'rejected' && result.reason === 'notLeader'
              ? this.send(groupId, 'write', command)
              : result,
          );
        slot.execute({ ...request, body: internalBatch(command), precomputed: receipts, done }, 0);
      });
    });
    this.end();
    void outcome.then(({ kind }) => {
      if (kind !== 'committed') return;
      this.availability.onRound(env.monotonicMs() - startMs);
      this.retainRows(parts);
    });
    return outcome;
  }

  /** A part ends the grant, unless the slot rejects it. */
  private sendPart(groupId: number, part: InternalCommand): Promise<RouteOutcome> {
    this.left.add(groupId);
    const outcome = this.send(groupId, 'write', part);
    void outcome.then(({ kind }) => {
      if (kind === 'rejected') void this.send(groupId, 'write', { kind: 'release', txnId: this.id });
    });
    return outcome;
  }

  release(): void {
    if (this.isEnded) return;
    this.retainRows([]);
    this.end();
  }

  private retainRows(committed: readonly Part[]): void {
    for (const [groupId, participant] of this.joined) {
      const rows = participant instanceof RemoteParticipant ? participant.takeRows() : undefined;
      if (rows === undefined) continue;
      const changes = committed.find((part) => part.groupId === groupId)?.changes;
      this.node.retainedRows.retain(groupId, rows.grantId, rows.cache, changes);
    }
  }

  private end(): void {
    this.isEnded = true;
    this.keepAlive?.cancel();
    for (const groupId of this.asked.keys()) this.releaseSlot(groupId);
    for (const participant of this.joined.values())
      if (participant instanceof LocalParticipant) participant.unpin();
  }

  private releaseSlot(groupId: number): void {
    if (this.left.has(groupId)) return;
    this.left.add(groupId);
    const slot = this.asked.get(groupId);
    if (slot !== undefined) slot.admission.lockQueue.grants.release(this.id);
    else void this.send(groupId, 'write', { kind: 'release', txnId: this.id });
  }

  private send(groupId: number, kind: 'read' | 'write', command: InternalCommand): Promise<RouteOutcome> {
    return sendToSlot(this.queue, groupId, kind, internalBatch(command));
  }

  private get queue(): SessionQueue {
    this.lazyQueue ??= new SessionQueue(this.node.router, this.id);
    return this.lazyQueue;
  }
}
