/**
 * Implements KEYS (docs/internals/transactions.md). It holds the grants of all its slots just long enough for each to take a
 * snapshot of its key names (`slot/state/scan/name-snapshots.ts`), and then reads the snapshots page by page.
 */
import { SNAPSHOT_LOST } from '../../commands/core/txn-commands.js';
import { concatLists } from '../../resp/packer.js';
import type { Reply } from '../../resp/reply.js';
import { pause } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { collectPages } from '../routing/keys-scan.js';
import { MOVED, NO_LEADER, type RouteOutcome } from '../routing/route.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';
import { GrantedSlots, NO_KEYS } from './granted-slots.js';
import { AttemptLost, Blocked, Refused } from './participant.js';
import type { SlotAvailability } from './slot-availability.js';
import type { TxnNode } from './txn-node.js';

const RETRY_MS = 10;
const FIRST_CURSOR = Buffer.from('0');
const TIMEOUT: RouteOutcome = { kind: 'rejected', reason: 'timeout' };

/** Lists the matching keys of the groups, in their order. The outcome is `moved` if the layout of the table changes. */
export async function listKeys(
  node: TxnNode,
  availability: SlotAvailability,
  groupIds: readonly number[],
  pattern: Buffer,
): Promise<RouteOutcome> {
  const { env, router } = node;
  const topology = node.topology();
  const startedAtMs = Math.floor(env.wallMs());
  let [deadlineMs, contested]: (number | undefined)[] = [];
  for (;;) {
    const attempt = new Attempt(node, topology, groupIds);
    try {
      await attempt.takeSnapshots(availability, pattern, startedAtMs, contested);
      return { kind: 'done', replies: [await attempt.readSnapshots()] };
    } catch (error) {
      if (error instanceof Refused) return toOutcome(error);
      if (!(error instanceof AttemptLost || error instanceof Blocked)) throw error;
      contested = error instanceof AttemptLost ? error.contested : undefined;
    }
    deadlineMs ??= env.monotonicMs() + router.settings.noLeaderTimeoutMs;
    if (env.monotonicMs() >= deadlineMs || availability.isClosed)
      return groupIds.every((groupId) => router.leaders.get(groupId)) ? TIMEOUT : NO_LEADER;
    if (contested === undefined) await pause(env, RETRY_MS);
    if (node.topology().layout !== topology.layout) return MOVED;
  }
}

class Attempt {
  private readonly txnId: string;
  private readonly queue: SessionQueue;

  constructor(
    private readonly node: TxnNode,
    private readonly topology: TopologyView,
    private readonly groupIds: readonly number[],
  ) {
    this.txnId = node.nextTxnId();
    this.queue = new SessionQueue(node.router, `${this.txnId}:keys`);
  }

  /** `contested` is a slot to wait for before any other is requested. */
  async takeSnapshots(
    availability: SlotAvailability,
    pattern: Buffer,
    startedAtMs: number,
    contested: number | undefined,
  ): Promise<void> {
    const { node, txnId, groupIds } = this;
    const slots = new GrantedSlots(node, availability, this.topology, txnId, startedAtMs);
    try {
      if (contested !== undefined) await slots.join(new Map([[contested, NO_KEYS]]));
      await slots.require(groupIds);
      // A leader that fails now must not delay the writes to the other slots.
      const timer = node.env.after(availability.patienceMs, () => slots.release());
      await Promise.all(
        groupIds.map(async (groupId) =>
          replyOf(await this.send(groupId, { kind: 'snapshotNames', txnId, pattern })),
        ),
      ).finally(() => timer.cancel());
    } finally {
      slots.release();
    }
  }

  async readSnapshots(): Promise<Reply> {
    const { txnId } = this;
    let hasFailed = false;
    const readAll = (groupId: number): Promise<RouteOutcome> =>
      new Promise((done) => {
        const readPage = (cursor: Buffer, onPage: (outcome: RouteOutcome) => void): void =>
          hasFailed
            ? onPage(TIMEOUT)
            : void this.send(groupId, { kind: 'readNames', txnId, cursor }).then(onPage);
        collectPages(FIRST_CURSOR, this.node.router.forwarder.scheduler, readPage, done);
      });
    try {
      const lists = await Promise.all(this.groupIds.map((groupId) => readAll(groupId).then(replyOf)));
      return concatLists('array', lists);
    } catch (error) {
      hasFailed = true;
      throw error;
    }
  }

  private send(groupId: number, command: InternalCommand): Promise<RouteOutcome> {
    return sendToSlot(
      this.queue,
      groupId,
      'read',
      internalBatch(command),
      this.topology.expectedRange(groupId),
    );
  }
}

function replyOf(outcome: RouteOutcome): Reply {
  if (outcome.kind === 'rejected' && outcome.reason === 'corrupt') throw new Refused(outcome.reason);
  if (outcome.kind !== 'done') throw new AttemptLost();
  const reply = outcome.replies[0]!;
  if (reply.kind !== 'error') return reply;
  throw reply.text === SNAPSHOT_LOST.text ? new AttemptLost() : new Refused(reply);
}

function toOutcome({ reason }: Refused): RouteOutcome {
  return typeof reason === 'string' ? { kind: 'rejected', reason } : { kind: 'done', replies: [reason] };
}
