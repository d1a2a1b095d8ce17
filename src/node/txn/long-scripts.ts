/**
 * Supervises the transactions that run for long on this node, which are nearly always scripts
 * (docs/internals/transactions.md#long-scripts). It keeps the client's node waiting, has other requests rejected with
 * BUSY, and implements SCRIPT KILL and FUNCTION KILL for the whole cluster.
 *
 * A lost message does no harm, because each check repeats it, and a slot is busy only for as long as the grant lasts.
 */
import { PARTS_LEVEL } from '../../cluster/features.js';
import { CommandError } from '../../commands/core/command-spec.js';
import { lookupCommand } from '../../commands/core/command-table.js';
import type { KillResult } from '../../commands/server/session.js';
import { error } from '../../resp/reply.js';
import type { PeerTransport } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { BusyReason } from '../../slot/requests/request.js';
import { minOf } from '../../util/lists.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TableCommand } from '../routing/dist-txn.js';
import type { Router } from '../routing/router.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Execution } from './execution.js';
import { AttemptLost, type Participants, Postponed, Refused } from './participant.js';
import type { PendingTxn } from './pending-txn.js';
import { decodeScriptMessage, encodeScriptMessage, type ScriptMessage } from './script-messages.js';

export interface LongScriptsNode {
  readonly nodeId: number;
  readonly replicas: Pick<Replicas, 'get'>;
  readonly router: Pick<Router, 'forwarder'>;
  readonly view: { readonly settings: { readonly busyReplyThreshold: number } };
  publishedTopology(): TopologyView;
  isReachable(nodeId: number): boolean;
}

/** A unit that has had to wait or yield. */
export interface RunningUnit {
  readonly txn: PendingTxn;
  readonly execution: Execution;
  readonly slots: Participants;
  /** False if earlier units of the batch are waiting for its commit. */
  readonly isFirst: boolean;
  /** Called at each check once the unit has run for long. `reason` is set if the table's other requests must fail. */
  onLong(reason: BusyReason | undefined): void;
}

interface Run extends RunningUnit {
  readonly startMs: number;
  isBusy: boolean;
}

/** A unit is long once it has run for this time, and is then checked at this interval. */
const LONG_MS = 100;
const KILL_TIMEOUT_MS = 2000;
const KILLED = 'ERR Script killed by user with SCRIPT KILL...';
const INTERRUPTED = error('TRYAGAIN the script was interrupted by a change in the cluster and had no effect');

export class LongScripts {
  private readonly runs = new Set<Run>();
  /** A killed script runs again if its batch starts over. */
  private readonly killed = new WeakSet<TableCommand>();
  private readonly killRequests = new Map<number, (from: number, result: KillResult) => void>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Env,
    private readonly node: LongScriptsNode,
    private readonly transport: Pick<PeerTransport, 'send'>,
  ) {}

  /** Returns the unit's result. A script that has made others fail with BUSY is not run a second time. */
  async supervise<Result>(unit: RunningUnit, pending: Promise<Result>): Promise<Result> {
    const run: Run = { ...unit, startMs: this.env.cachedMonotonicMs(), isBusy: false };
    this.runs.add(run);
    this.scheduleCheck();
    try {
      return await pending;
    } catch (thrown) {
      const isLost = thrown instanceof AttemptLost && thrown.contested === undefined;
      if (isLost && this.killed.has(run.execution.command)) throw new Refused(error(KILLED));
      throw isLost && run.isBusy ? new Refused(INTERRUPTED) : thrown;
    } finally {
      this.runs.delete(run);
    }
  }

  /** Kills the long scripts, or functions, that run in these tables on any node. */
  kill(tableIds: readonly number[], isFunction: boolean): Promise<KillResult> {
    const { promise, resolve } = Promise.withResolvers<KillResult>();
    const requestId = this.env.random.u32();
    const results = new Set<KillResult>();
    const request = { kind: 'kill', requestId, tableIds, isFunction } as const;
    const pending = new Set([this.node.nodeId]);
    const finish = (): void => {
      timer.cancel();
      this.killRequests.delete(requestId);
      resolve(results.has('killed') ? 'killed' : results.has('otherKind') ? 'otherKind' : 'none');
    };
    const timer = this.env.after(KILL_TIMEOUT_MS, finish);
    this.killRequests.set(requestId, (from, result) => {
      results.add(result);
      if (pending.delete(from) && pending.size === 0) finish();
    });
    for (const peer of this.peers) if (this.send(peer, request)) pending.add(peer);
    this.killSoon(request, (result) => this.killRequests.get(requestId)?.(this.node.nodeId, result));
    return promise;
  }

  onMessage(from: number, bytes: Buffer): void {
    const message = decodeScriptMessage(bytes);
    switch (message.kind) {
      case 'running':
        return this.node.router.forwarder.onStillRunning(from, message.session);
      case 'busy':
        return this.markBusy(message);
      case 'kill':
        return this.killSoon(message, (result) =>
          this.send(from, { kind: 'killReply', requestId: message.requestId, result }),
        );
      case 'killReply':
        return this.killRequests.get(message.requestId)?.(from, message.result);
    }
  }

  close(): void {
    this.timer?.cancel();
  }

  /** As in Redis, a script that has only just started is killed unless it ends by itself in a moment. */
  private killSoon(request: ScriptMessage & { kind: 'kill' }, done: (result: KillResult) => void): void {
    const result = this.killHere(request);
    if (result !== 'none' || this.runs.size === 0) done(result);
    else this.env.after(2 * LONG_MS, () => done(this.killHere(request)));
  }

  private killHere({ tableIds, isFunction }: ScriptMessage & { kind: 'kill' }): KillResult {
    let result: KillResult = 'none';
    for (const run of this.runs) {
      const { script, command } = run.execution;
      if (!script.isWaiting || !tableIds.includes(command.tableId) || !this.isLong(run)) continue;
      if (isFunctionCall(command) === isFunction) {
        this.killed.add(command);
        script.interrupt(new CommandError(KILLED));
        result = 'killed';
      } else if (result === 'none') result = 'otherKind';
    }
    return result;
  }

  private get thresholdMs(): number {
    return this.node.view.settings.busyReplyThreshold || Number.POSITIVE_INFINITY;
  }

  private isLong({ startMs }: Run): boolean {
    return this.env.monotonicMs() - startMs >= Math.min(LONG_MS, this.thresholdMs);
  }

  /** The check is punctual for the threshold, because by default the requests that wait time out right after it. */
  private scheduleCheck(): void {
    if (this.timer !== undefined) return;
    const nowMs = this.env.monotonicMs();
    const untilBusyMs = [...this.runs].map(({ startMs }) => startMs + this.thresholdMs - nowMs);
    this.timer = this.env.after(minOf([LONG_MS, ...untilBusyMs.filter((ms) => ms > 0)]), () => {
      this.timer = undefined;
      for (const run of [...this.runs]) if (this.isLong(run)) this.check(run);
      if (this.runs.size > 0) this.scheduleCheck();
    });
  }

  private check(run: Run): void {
    const { txn, execution, slots } = run;
    const { script, command } = execution;
    if (txn.from !== undefined) this.send(txn.from, { kind: 'running', session: txn.session });
    if (!script.isWaiting) return;
    if (this.killed.has(command)) return script.interrupt(new CommandError(KILLED));
    if (!run.isFirst) return script.interrupt(new Postponed());
    const grants = slots.heldGrants?.();
    if (grants === undefined || this.env.monotonicMs() - run.startMs < this.thresholdMs)
      return run.onLong(undefined);
    if (!run.isBusy)
      this.env.log.warn('a script has exceeded busy-reply-threshold; SCRIPT KILL or FUNCTION KILL stops it', {
        tableId: command.tableId,
      });
    run.isBusy = true;
    const message = { kind: 'busy', ...grants, isFunction: isFunctionCall(command) } as const;
    this.markBusy(message);
    for (const peer of this.peers) this.send(peer, message);
    run.onLong(busyReason(message.isFunction));
  }

  private markBusy({ txnId, groupIds, isFunction }: ScriptMessage & { kind: 'busy' }): void {
    for (const groupId of groupIds)
      this.node.replicas.get(groupId)?.admission.lockQueue.grants.markBusy(txnId, busyReason(isFunction));
  }

  private get peers(): readonly number[] {
    const { node } = this;
    const nodeIds = node.publishedTopology().topology.nodes.map(({ nodeId }) => nodeId);
    return nodeIds.filter((nodeId) => nodeId !== node.nodeId && node.isReachable(nodeId));
  }

  private send(to: number, message: ScriptMessage): boolean {
    if (this.node.publishedTopology().featureLevel < PARTS_LEVEL) return false;
    return this.transport.send(to, 'control', encodeScriptMessage(message));
  }
}

function isFunctionCall({ argv }: TableCommand): boolean {
  const use = lookupCommand(argv)?.scripts;
  return use?.kind === 'call' && use.identifiedBy === 'function';
}

function busyReason(isFunction: boolean): BusyReason {
  return isFunction ? 'functionBusy' : 'scriptBusy';
}
