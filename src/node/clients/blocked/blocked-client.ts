/**
 * Blocking commands, such as BLPOP and XREAD BLOCK, for one connection. Each command becomes a `BlockedCall`,
 * which waits at the leaders of the slots (shards) that hold its keys. This file supplies that call with its
 * routing and permission checks, and unblocks other clients (CLIENT UNBLOCK).
 */
import type { Args } from '../../../commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../../commands/core/command-table.js';
import { CLOSE, type ReplyCallback } from '../../../resp/handler.js';
import type { Reply } from '../../../resp/reply.js';
import { groupIdOfKey } from '../../../slot/model/table-layout.js';
import type { UnblockMode } from '../../routing/blocked-calls.js';
import { CROSS_SLOT, outcomeToReply } from '../../routing/error-replies.js';
import type { Pipeline } from '../../routing/pipeline.js';
import type { RouteOutcome } from '../../routing/route.js';
import { sendToSlots } from '../../routing/send-to-slots.js';
import { trackingSessionName } from '../../routing/wire.js';
import { type AclClient, checkPermission } from '../auth/acl-check.js';
import type { SessionDeps } from '../session-deps.js';
import type { RoutingClient, SlotRequests } from '../slot-requests.js';
import { BlockedCall, type BlockedCallDeps, type CallRoute } from './blocked-call.js';
import { firstKeyPart, splitBySlot } from './call-parts.js';

export interface BlockingSession extends AclClient {
  readonly deps: SessionDeps;
  /**
   * The port that the client connected to: the standalone port (`'plain'`), where any node serves any key, or
   * the cluster port, where Redis Cluster redirects apply.
   */
  readonly port: 'plain' | 'cluster';
  readonly queue: Pipeline;
  readonly slots: Pick<SlotRequests, 'planRequest' | 'runAtomically'>;
  readonly scriptUser: RoutingClient['scriptUser'];
}

const NO_KEYS = { names: [], unblocksOnDelete: false } as const;

export class BlockedClient {
  private call: BlockedCall | undefined;
  private request: Request | undefined;
  private isDisconnected = false;
  private isInputClosed = false;

  constructor(private readonly session: BlockingSession) {}

  /**
   * Starts a blocking call. Returns false if the command does not block with these arguments, in which case
   * the caller must run it.
   */
  start(request: Request, respond: ReplyCallback): boolean {
    const { timeoutMs, relativeArgs } = request.spec.blocking!;
    const ms = timeoutMs(request.argv);
    if (ms === undefined) return false;
    const keys = relativeArgs?.keys(request.argv) ?? [];
    if (keys.length === 0) this.wait(request, ms, respond);
    else void this.waitFromNow(request, keys, ms, respond);
    return true;
  }

  /**
   * Resolves arguments that mean "from now on" (`$` in XREAD) once before blocking, so that their meaning
   * does not change with each retry.
   */
  private async waitFromNow(
    request: Request,
    keys: readonly Buffer[],
    timeoutMs: number,
    respond: ReplyCallback,
  ): Promise<void> {
    const { env } = this.session.deps.router;
    const now = request.spec.blocking!.relativeArgs!;
    const deadlineMs = env.monotonicMs() + timeoutMs;
    const outcomes = await this.queryKeys(keys, now.queryCommand);
    if (this.isDisconnected) return respond(CLOSE);
    const failed = outcomes.find(({ kind }) => kind !== 'done');
    if (failed !== undefined) return respond(outcomeToReply(failed));
    const resolved = resolveCommand(now.substitute(request.argv, outcomes.map(outcomeToReply))) as Request;
    this.wait(resolved, Math.max(0, deadlineMs - env.monotonicMs()), respond);
  }

  private async queryKeys(
    keys: readonly Buffer[],
    buildQuery: (key: Buffer) => Args,
  ): Promise<readonly RouteOutcome[]> {
    const { context, queue } = this.session;
    if (context.currentTable === undefined) return [{ kind: 'rejected', reason: 'noLeader' }];
    const results = await sendToSlots(queue, context.currentTable, 'read', (table) =>
      keys.map((key) => ({ groupId: groupIdOfKey(table, key), argv: buildQuery(key) })),
    );
    return results.map(({ outcome }) => outcome);
  }

  private wait(request: Request, timeoutMs: number, respond: ReplyCallback): void {
    const { context } = this.session;
    const table = context.currentTable;
    if (table === undefined) return respond(context.noTableError);
    const rejection = this.checkRequest(request);
    if (rejection !== undefined) return respond(rejection);
    const kind = isWrite(request.spec) ? 'write' : 'read';
    this.request = request;
    this.call = new BlockedCall(
      this.createCallDeps(request),
      { tableId: table.tableId, kind, timeoutMs },
      respond,
    );
    this.call.start();
    // The client has closed its sending side, so try the command once but do not block.
    if (this.isInputClosed) this.call.timeOut();
  }

  get isWaiting(): boolean {
    return this.call?.isWaiting === true;
  }

  /**
   * The keys on which the client is blocked. If `unblocksOnDelete` is set, deleting one of them also ends the
   * call, with an error.
   */
  get keys(): { readonly names: readonly string[]; readonly unblocksOnDelete: boolean } {
    const { request, isWaiting } = this;
    if (request === undefined || !isWaiting) return NO_KEYS;
    const { blocking } = request.spec;
    const names = (blocking?.keys?.(request.argv) ?? request.keys).map((key) => key.toString('latin1'));
    return { names, unblocksOnDelete: blocking?.isReady !== undefined };
  }

  onDisconnect(): void {
    this.isDisconnected = true;
    this.call?.onDisconnect();
  }

  /**
   * Called when the client closes its sending side. Commands that it has already sent still run and get
   * replies, but no longer block.
   */
  inputEnded(): void {
    this.isInputClosed = true;
    this.call?.timeOut();
  }

  /**
   * Unblocks a client of this node. Resolves to true if that client was blocked in a table that this
   * connection may use.
   */
  async unblock(clientId: number, by: UnblockMode): Promise<boolean> {
    const { deps, context } = this.session;
    const usableTableIds = new Set(context.flushAllTables.map(({ tableId }) => tableId));
    const session = `${deps.incarnation}:${clientId}`;
    const mayUse = (tableId: number): boolean => context.isOperator || usableTableIds.has(tableId);
    // Blocked calls are registered by session name. A session changes its name when it enables client
    // tracking, so both names are tried.
    const names = [session, trackingSessionName(deps.router.nodeId, session)];
    const results = names.map((name) => deps.router.forwarder.blocked.unblock(name, by, mayUse));
    return (await Promise.all(results)).includes(true);
  }

  private checkRequest(request: Request): Reply | undefined {
    const { context, deps, port } = this.session;
    const table = context.currentTable;
    if (table === undefined) return context.noTableError;
    // A user's permissions may be revoked while the client is blocked.
    const denied = deps.topology().users && checkPermission(deps, this.session, request);
    if (denied !== undefined) return denied;
    if (port === 'plain') return undefined;
    const plan = this.session.slots.planRequest(table, request);
    if ('redirect' in plan) return plan.redirect;
    return plan.kind === 'crossSlot' ? CROSS_SLOT : undefined;
  }

  private route(request: Request): CallRoute {
    const { context, slots } = this.session;
    const table = context.currentTable;
    if (table === undefined) return { parts: [] };
    const parts = splitBySlot(request, table);
    if (parts !== undefined && (parts.length === 1 || !request.spec.blocking!.servesAllKeys))
      return { parts };
    const runCrossSlot = (): Promise<RouteOutcome> => slots.runAtomically([{ table, request }]);
    return { parts: parts ?? firstKeyPart(request, table), runCrossSlot };
  }

  private createCallDeps(request: Request): BlockedCallDeps {
    const { env, forwarder, local, nodeId, settings } = this.session.deps.router;
    return {
      env,
      calls: forwarder.blocked,
      scheduler: forwarder.scheduler,
      queue: this.session.queue,
      leave(leaderNodeId, groupId, session, part) {
        if (leaderNodeId === nodeId) local.removeWaiter(groupId, session, part);
        else forwarder.removeWaiter(leaderNodeId, groupId, session, part);
      },
      route: () => this.route(request),
      rerouteMsMax: settings.noLeaderTimeoutMs,
      rejection: () => this.checkRequest(request),
    };
  }
}
