/**
 * The participants of an attempt that uses two-phase commit (docs/internals/transactions.md). The anchor of its requests is
 * the *coordinator*: one entry in its log commits the changes of all slots, and only in the term in which the attempt began.
 *
 * A first attempt asks all slots at once, and is lost if a key is locked. Later ones ask one slot after another, in the order
 * of their ids, and wait. Only the first `join` may wait, so there is no deadlock. No attempt locks a slot that it has released.
 */
import type { Reply } from '../../resp/reply.js';
import {
  type CommitCommand,
  coversWholeSlot,
  releaseLocksCommand,
} from '../../slot/model/internal-commands.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch, type RequestBody } from '../../slot/model/request-body.js';
import { isByRange } from '../../slot/model/table-layout.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import { keysOfWriteSet } from '../../slot/txn/part.js';
import { invariant } from '../../util/assert.js';
import type { RouteOutcome } from '../routing/route.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';
import { FetchBudget } from '../txn/fetched-rows.js';
import {
  AttemptLost,
  Blocked,
  type CommitOutcome,
  type DeclaredKeys,
  type Part,
  type Participants,
  Refused,
} from '../txn/participant.js';
import type { PendingTxn } from '../txn/pending-txn.js';
import { spansTables } from '../txn/txn-id.js';
import type { TxnNode } from '../txn/txn-node.js';
import type { CommitResolver } from './commit-resolver.js';
import { LockedSlot } from './locked-slot.js';

/** A hold must last until the validation, which may be several round trips away, so it grows with each attempt. */
const WRITE_HOLD_MS = { step: 100, max: 400 };
const EMPTY_WRITE_SET = Buffer.alloc(0);
/** The size of a write set that has no keys and no pages, and keeps the indexes. */
const UNCHANGED_BYTES_MAX = 2;
const ABORTED = { kind: 'aborted', reason: 'timeout' } as const;

export interface LockedSlotsDeps {
  readonly node: TxnNode;
  readonly resolver: Pick<CommitResolver, 'resolve'>;
  /** Holds the id of an attempt for as long as it may commit. */
  readonly inProgress: Set<string>;
}

export class LockedSlots implements Participants {
  readonly logsEffects = false;
  readonly stampMs = 0;
  private readonly id: string;
  private readonly coordinator: number;
  private readonly slots = new Map<number, LockedSlot>();
  private readonly queue: SessionQueue;
  private readonly budget: FetchBudget;
  private readonly retries: number;
  /** The keys that the previous attempt has needed, including undeclared ones. */
  private readonly knownKeys = new Map<number, readonly Buffer[]>();
  private isEnded = false;

  constructor(
    private readonly deps: LockedSlotsDeps,
    private readonly topology: TopologyView,
    private readonly first: Pick<PendingTxn, 'anchor' | 'term' | 'tables'>,
    previous: LockedSlots | undefined,
  ) {
    const { node } = deps;
    this.coordinator = first.anchor.descriptor.groupId;
    this.id = `${this.coordinator}.${first.term}.${node.nextTxnId()}${first.tables}`;
    this.queue = new SessionQueue(node.router, this.id);
    this.budget = new FetchBudget(node.fetchBytesMax);
    this.retries = previous === undefined ? 0 : previous.retries + 1;
    if (previous?.topology.layout === topology.layout)
      for (const [groupId, { state, lockedKeys, contestedKeys }] of previous.slots)
        if (state !== 'unavailable') this.knownKeys.set(groupId, [...lockedKeys.values(), ...contestedKeys]);
    deps.inProgress.add(this.id);
  }

  find(groupId: number): LockedSlot | undefined {
    const slot = this.slots.get(groupId);
    return slot?.state === 'locked' ? slot : undefined;
  }

  async join(wanted: ReadonlyMap<number, DeclaredKeys>): Promise<void> {
    const waits = this.slots.size === 0 && this.retries > 0;
    const keysByGroup = new Map(waits ? this.knownKeys : []);
    for (const [groupId, { keys, heads }] of wanted)
      keysByGroup.set(groupId, keys.concat(heads, keysByGroup.get(groupId) ?? []));
    // The transactions that need such a slot find out when they use it.
    const lock = (groupId: number): Promise<void> =>
      this.slotOf(groupId).lock(keysByGroup.get(groupId)!, waits).catch(ignoreFailureOfOne);
    const groupIds = [...keysByGroup.keys()].sort((a, b) => a - b);
    if (!waits) return settleAll(groupIds.map(lock));
    for (const groupId of groupIds) await lock(groupId);
  }

  require(groupIds: readonly number[]): Promise<void> {
    return settleAll(groupIds.map((groupId) => this.slotOf(groupId).lock([], false)));
  }

  /** Locks are in the logs. They are lost only if the coordinator's term ends, which `confirm` and `commit` notice. */
  check(): void {}

  async confirm(): Promise<void> {
    // No transaction has run without the coordinator.
    if (this.find(this.coordinator) === undefined) return;
    if (!(await this.validate())) throw new AttemptLost();
    const outcome = await this.send(
      this.coordinator,
      'read',
      internalBatch({ kind: 'confirm', txnId: this.id }),
    );
    if (outcome.kind !== 'done' || outcome.replies[0]!.kind === 'error') throw new AttemptLost();
  }

  async commit(parts: readonly Part[]): Promise<CommitOutcome> {
    this.isEnded = true;
    const { node } = this.deps;
    const command = this.commitCommand(parts);
    const isValid = await this.validate();
    const table = node.publishedTopology().tableById(this.first.anchor.descriptor.tableId);
    if (!isValid || (table?.isDropping && spansTables(this.id))) {
      this.end(this.slots.keys());
      return ABORTED;
    }
    const precomputed = parts.find(({ groupId }) => groupId === this.coordinator)!.receipts;
    const request = { kind: 'write', body: internalBatch(command), precomputed } as const;
    const { promise, resolve } = Promise.withResolvers<CommitOutcome>();
    // A deposed leader may learn the outcome much later. The attempt is in progress until then, but its clients do not wait.
    const timer = node.env.after(node.router.settings.requestTimeoutMs, () => resolve({ kind: 'unknown' }));
    void this.sendToCoordinator({ ...request, deadlineMs: Number.POSITIVE_INFINITY }).then((outcome) => {
      timer.cancel();
      resolve(this.onCommitOutcome(command, outcome));
    });
    return promise;
  }

  release(): void {
    if (!this.isEnded) this.end(this.slots.keys());
  }

  private commitCommand(parts: readonly Part[]): CommitCommand {
    const writeSets = new Map<number, Buffer>();
    for (const {
      groupId,
      changes: { writeSet },
    } of parts) {
      if (writeSet.length <= UNCHANGED_BYTES_MAX) continue;
      const slot = this.find(groupId);
      const isLocked =
        slot !== undefined && keysOfWriteSet(writeSet).every((key) => slot.lockedKeys.has(toKeyName(key)));
      invariant(isLocked, 'a transaction has changed a key that it has not locked', { id: this.id, groupId });
      writeSets.set(groupId, writeSet);
    }
    const writeSetOf = (groupId: number): Buffer => writeSets.get(groupId) ?? EMPTY_WRITE_SET;
    const participants = [...this.slots.keys()]
      .filter((groupId) => groupId !== this.coordinator && this.find(groupId) !== undefined)
      .map((groupId) => ({ groupId, writeSet: writeSetOf(groupId) }));
    return { kind: 'commit', txnId: this.id, writeSet: writeSetOf(this.coordinator), participants };
  }

  private onCommitOutcome({ participants }: CommitCommand, outcome: Outcome<Reply>): CommitOutcome {
    if (outcome.kind === 'rejected' || (outcome.kind === 'done' && outcome.replies[0]!.kind === 'error')) {
      this.end(this.slots.keys());
      return outcome.kind === 'rejected' ? { kind: 'aborted', reason: outcome.reason } : ABORTED;
    }
    this.end(this.slots.keys().filter((groupId) => this.find(groupId) === undefined));
    // The coordinator's next leader either delivers the changes or lets the slots release their locks.
    if (outcome.kind === 'unknown') return outcome;
    this.deps.resolver.resolve(this.id, this.coordinator, participants);
    return {
      kind: 'committed',
      positions: new Map(outcome.logPosition && [[this.coordinator, outcome.logPosition]]),
    };
  }

  /** Returns false if something that locks do not protect has changed. Every lock request precedes the comparisons. */
  private async validate(): Promise<boolean> {
    const slots = [...this.slots.values()];
    try {
      await settleAll(slots.map((slot) => slot.recheckWatches(this.first.anchor.clock.nowMs())));
      await settleAll(slots.map((slot) => slot.compare()));
      return true;
    } catch (error) {
      if (!(error instanceof AttemptLost)) ignoreFailureOfOne(error);
      return false;
    }
  }

  /** A release also ends a write hold. If it is lost, the slot's leader clears the lock (`node/mixed-cluster/orphan-locks.ts`). */
  private end(released: Iterable<number>): void {
    this.isEnded = true;
    this.deps.inProgress.delete(this.id);
    for (const groupId of released)
      if (this.slots.get(groupId)!.state !== 'unlocked')
        void this.send(groupId, 'write', internalBatch(releaseLocksCommand(this.id)));
  }

  private slotOf(groupId: number): LockedSlot {
    return this.slots.getOrInsertComputed(
      groupId,
      () =>
        new LockedSlot({
          env: this.deps.node.env,
          txnId: this.id,
          isByRange: isByRange(this.topology.locate(groupId)!.table),
          budget: this.budget,
          holdWritesMs: Math.min(WRITE_HOLD_MS.max, WRITE_HOLD_MS.step * this.retries),
          send: (kind, body) => this.send(groupId, kind, body),
        }),
    );
  }

  private async send(groupId: number, kind: 'read' | 'write', body: RequestBody): Promise<RouteOutcome> {
    const { env, router } = this.deps.node;
    // A read of the whole slot has no keys by which the slot could notice a split or merge.
    const isWholeSlot = body.kind === 'step' && coversWholeSlot(body.command);
    const expectedRange = isWholeSlot ? this.topology.expectedRange(groupId) : undefined;
    if (groupId !== this.coordinator) return sendToSlot(this.queue, groupId, kind, body, expectedRange);
    const deadlineMs = env.monotonicMs() + router.settings.requestTimeoutMs;
    const outcome = await this.sendToCoordinator({ kind, body, expectedRange, deadlineMs });
    if (outcome.kind === 'rejected' && outcome.reason === 'moved')
      router.node.rangeReported(groupId, this.first.anchor.state.range, this.topology.epoch);
    return outcome;
  }

  private sendToCoordinator(
    request: Omit<SlotRequest<Reply>, 'session' | 'allowFollowerRead' | 'done'>,
  ): Promise<Outcome<Reply>> {
    const { anchor, term } = this.first;
    return new Promise((done) =>
      anchor.execute({ ...request, session: this.id, allowFollowerRead: false, done }, term),
    );
  }
}

function ignoreFailureOfOne(error: unknown): void {
  if (!(error instanceof Blocked || error instanceof Refused)) throw error;
}

/** Unlike `Promise.all`, it leaves no lock request in flight. The loss of the attempt takes precedence over other failures. */
async function settleAll(requests: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(requests)).filter((result) => result.status === 'rejected');
  for (const { reason } of failures) ignoreFailureOfOne(reason);
  if (failures.length > 0) throw failures[0]!.reason;
}
