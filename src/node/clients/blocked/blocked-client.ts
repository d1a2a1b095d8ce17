/** A connection's side of blocking commands: starts its own calls, and unblocks other clients (CLIENT UNBLOCK). */
import type { Args } from '../../../commands/core/command-spec.js';
import { gate, isWrite, type Request } from '../../../commands/core/command-table.js';
import { type Answer, CLOSE } from '../../../resp/handler.js';
import type { Reply } from '../../../resp/reply.js';
import { groupOfKey } from '../../../slot/model/table-layout.js';
import type { UnblockedBy } from '../../routing/blocked-calls.js';
import { CROSS_SLOT, replyTo } from '../../routing/error-replies.js';
import type { RouteOutcome } from '../../routing/route.js';
import { sendUnit } from '../../routing/send-dist-txn.js';
import { askSlots } from '../../routing/send-to-slots.js';
import type { SessionQueue } from '../../routing/session-queue.js';
import { nameOfReader } from '../../routing/wire.js';
import { type Asking, denialOf } from '../auth/acl-check.js';
import type { SessionHost } from '../session-deps.js';
import type { Client, SlotRequests } from '../slot-requests.js';
import { BlockedCall, type CallHost, type CallRoute } from './blocked-call.js';
import { firstPart, partsOf } from './call-parts.js';

export interface BlockingSession extends Asking {
  readonly host: SessionHost;
  readonly port: 'plain' | 'cluster';
  readonly queue: SessionQueue;
  readonly slots: Pick<SlotRequests, 'planIn'>;
  readonly scriptUser: Client['scriptUser'];
}

const NO_KEYS = { names: [], orGone: false } as const;

export class BlockedClient {
  private call: BlockedCall | undefined;
  private request: Request | undefined;
  private isGone = false;
  private sendsNoMore = false;

  constructor(private readonly session: BlockingSession) {}

  /** Starts a blocking call. False: with these arguments the command doesn't block, and the caller must run it. */
  begin(request: Request, answer: Answer): boolean {
    const { timeoutMs, now } = request.row.waits!;
    const ms = timeoutMs(request.argv);
    if (ms === undefined) return false;
    const keys = now?.keys(request.argv) ?? [];
    if (keys.length === 0) this.wait(request, ms, answer);
    else void this.waitFromNow(request, keys, ms, answer);
    return true;
  }

  /** Resolves arguments that mean "from now on" (`$` of XREAD) once before waiting, so that they don't change with each retry. */
  private async waitFromNow(
    request: Request,
    keys: readonly Buffer[],
    timeoutMs: number,
    answer: Answer,
  ): Promise<void> {
    const { env } = this.session.host.router;
    const now = request.row.waits!.now!;
    const dueMs = env.monotonicMs() + timeoutMs;
    const outcomes = await this.ask(keys, now.question);
    if (this.isGone) return answer(CLOSE);
    const failed = outcomes.find(({ kind }) => kind !== 'done');
    if (failed !== undefined) return answer(replyTo(failed));
    const fixed = gate(now.put(request.argv, outcomes.map(replyTo))) as Request;
    this.wait(fixed, Math.max(0, dueMs - env.monotonicMs()), answer);
  }

  private async ask(
    keys: readonly Buffer[],
    question: (key: Buffer) => Args,
  ): Promise<readonly RouteOutcome[]> {
    const { current, queue } = this.session;
    if (current.info === undefined) return [{ kind: 'refused', why: 'noLeader' }];
    const answers = await askSlots(queue, current.info, 'read', (table) =>
      keys.map((key) => ({ groupId: groupOfKey(table, key), argv: question(key) })),
    );
    return answers.map(({ outcome }) => outcome);
  }

  private wait(request: Request, timeoutMs: number, answer: Answer): void {
    const { current } = this.session;
    const table = current.info;
    if (table === undefined) return answer(current.absence);
    const refusal = this.refusalOf(request);
    if (refusal !== undefined) return answer(refusal);
    const kind = isWrite(request.row) ? 'write' : 'read';
    this.request = request;
    this.call = new BlockedCall(this.hostOf(request), { tableId: table.tableId, kind, timeoutMs }, answer);
    this.call.begin();
    // The client has closed its sending side: try the command once, but don't block.
    if (this.sendsNoMore) this.call.timeOut();
  }

  get isWaiting(): boolean {
    return this.call?.isWaiting === true;
  }

  /** The keys on which the client is blocked. `orGone`: deleting one also ends the call, with an error. */
  get keys(): { readonly names: readonly string[]; readonly orGone: boolean } {
    const { request, isWaiting } = this;
    if (request === undefined || !isWaiting) return NO_KEYS;
    const { waits } = request.row;
    const names = (waits?.keys?.(request.argv) ?? request.keys).map((key) => key.toString('latin1'));
    return { names, orGone: waits?.isDue !== undefined };
  }

  gone(): void {
    this.isGone = true;
    this.call?.gone();
  }

  /** The client has closed its sending side. Commands that it sent before still run and are answered, but no longer block. */
  inputEnded(): void {
    this.sendsNoMore = true;
    this.call?.timeOut();
  }

  /** Unblocks a client of this node. Resolves to whether it was blocked, in a table that this connection may use. */
  async unblock(clientId: number, by: UnblockedBy): Promise<boolean> {
    const { host, current } = this.session;
    const mine = new Set(current.neighbours.map(({ tableId }) => tableId));
    const session = `${host.incarnation}:${clientId}`;
    const mayUse = (tableId: number): boolean => current.isOperator || mine.has(tableId);
    // A session has the second name once it has used client tracking.
    const names = [session, nameOfReader(host.router.nodeId, session)];
    const ended = names.map((name) => host.router.forwarder.blocked.unblock(name, by, mayUse));
    return (await Promise.all(ended)).includes(true);
  }

  private refusalOf(request: Request): Reply | undefined {
    const { current, host, port } = this.session;
    const table = current.info;
    if (table === undefined) return current.absence;
    // A user's rights may be revoked while the client is blocked.
    const denied = host.topology().users && denialOf(host, this.session, request);
    if (denied !== undefined) return denied;
    if (port === 'plain') return undefined;
    const plan = this.session.slots.planIn(table, request);
    if ('redirect' in plan) return plan.redirect;
    return plan.kind === 'crossSlot' ? CROSS_SLOT : undefined;
  }

  private route(request: Request): CallRoute {
    const { current, host, queue, scriptUser } = this.session;
    const table = current.info;
    if (table === undefined) return { parts: [] };
    const parts = partsOf(request, table);
    if (parts !== undefined) return { parts };
    const runOverSlots = (): Promise<RouteOutcome> => sendUnit(host, queue, [{ table, request }], scriptUser);
    return { parts: firstPart(request, table), runOverSlots };
  }

  private hostOf(request: Request): CallHost {
    const { env, forwarder, local, nodeId, settings } = this.session.host.router;
    return {
      env,
      calls: forwarder.blocked,
      queue: this.session.queue,
      leave(leaderNodeId, groupId, session, part) {
        if (leaderNodeId === nodeId) local.leave(groupId, session, part);
        else forwarder.leave(leaderNodeId, groupId, session, part);
      },
      route: () => this.route(request),
      rerouteMsMax: settings.noLeaderTimeoutMs,
      refusal: () => this.refusalOf(request),
    };
  }
}
