/**
 * The leader's check on reads that a peer wants to have logged (`node/routing/logged-reads.ts`). Every replica
 * executes such a read and retains its reply, so the leader first tries it on the applied state, and declines it
 * if the reply is likely to be large.
 *
 * The requests that the session has sent behind a declined read are rejected too, so that they cannot overtake it.
 * The peer then sends all of them again, starting with an ordinary read.
 */

import type { Args } from '../../commands/core/command-spec.js';
import { lookupCommand, resolveCommand } from '../../commands/core/command-table.js';
import { estimateReplyBytes } from '../../resp/encoder.js';
import { stateMachine } from '../../scripting/state-machine.js';
import { NO_TOUCH } from '../../slot/model/call-flags.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { PageFault } from '../../slot/model/txn.js';
import { ownsRequest } from '../../slot/requests/range-check.js';
import { LoadProgress } from '../../slot/state/scan/scan-index-loader.js';
import { ReadView } from '../../slot/state/view.js';
import type { NodeSlot } from '../node-slot.js';
import type { ExecuteRequest } from '../routing/wire.js';
import type { RetainedReplies } from './retained-replies.js';

/** The shares of the retained replies' limit that one read, and all replies to one peer, may use. */
const READ_SHARE_MAX = 1 / 128;
const ORIGIN_SHARE_MAX = 1 / 4;
/** Smaller writes are not worth tracking. */
const GROWTH_BYTES_MIN = 1024;
/** If a session is forgotten, its declined read may be overtaken, and then fails as not executed. */
const HALTED_SESSIONS_MAX = 16_384;
const NOTHING_TO_RELEASE = (): void => {};

export class ReadVetting {
  private readonly haltedSessions = new Set<string>();
  /** For each key, the bytes that forwarded writes may add to it once they are applied. */
  private readonly growth = new Map<string, number>();
  /** The estimated replies of the reads that were accepted but have not been applied. */
  private pendingBytes = 0;
  private readonly readBytesMax: number;

  constructor(
    private readonly replicas: { get(groupId: number): NodeSlot | undefined },
    private readonly retained: RetainedReplies,
  ) {
    this.readBytesMax = Math.floor(retained.bytesMax * READ_SHARE_MAX);
  }

  /**
   * Must see every forwarded request, in its session's order. Returns a function to call when the request
   * completes, or undefined if the request must be rejected.
   */
  admit(request: ExecuteRequest): (() => void) | undefined {
    const { haltedSessions } = this;
    if (haltedSessions.size > 0) {
      if (!request.followsInFlight) haltedSessions.delete(sessionKey(request));
      else if (haltedSessions.has(sessionKey(request))) return undefined;
    }
    if (request.writeId === undefined) return NOTHING_TO_RELEASE;
    if (!request.isLoggedRead) return this.trackGrowth(request);
    const bytes = this.estimateBytes(request);
    const totalBytes = this.retained.bytesOf(request.writeId.origin) + this.pendingBytes + bytes;
    if (bytes >= this.readBytesMax || totalBytes > this.retained.bytesMax * ORIGIN_SHARE_MAX) {
      haltedSessions.add(sessionKey(request));
      if (haltedSessions.size > HALTED_SESSIONS_MAX)
        haltedSessions.delete(haltedSessions.values().next().value!);
      return undefined;
    }
    this.pendingBytes += bytes;
    return () => {
      this.pendingBytes -= bytes;
    };
  }

  /** Returns the likely size of the read's reply, or Infinity if the read should not be logged. */
  private estimateBytes({ groupId, body, expectedRange }: ExecuteRequest): number {
    const slot = this.replicas.get(groupId);
    if (slot?.isLeader !== true || body.kind !== 'pipelined') return Infinity;
    const { state, clock, splitMerge, loader, env } = slot;
    const hasKeys =
      !splitMerge.blocksReads && ownsRequest(state.ownership, stateMachine, { body, expectedRange });
    if (!hasKeys || slot.isDiskFullFor(body)) return Infinity;
    const argv = body.commands[0]!;
    const keys = stateMachine.keys(argv);
    const growthBytes = keys.reduce((sum, key) => sum + (this.growth.get(toKeyName(key)) ?? 0), 0);
    const isCached = state.isFullyCached || loader.tryLoadAllInline(keys);
    const nowMs = clock.lastStampMs;
    const view = new ReadView(state, nowMs, new LoadProgress(), nowMs);
    try {
      const reply = stateMachine.read(view, argv, { nowMs, random: env.random, flags: NO_TOUCH });
      return estimateReplyBytes(reply) + (reply.kind === 'integer' ? 0 : growthBytes);
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      // Without the data, only a `@fast` command is known to be cheap, and not if it reads a paged string.
      const isPagedString = isCached && keys.some((key) => isString(slot, key));
      return lookupCommand(argv)?.flags.includes('fast') && !isPagedString ? growthBytes : Infinity;
    }
  }

  private trackGrowth({ body }: ExecuteRequest): () => void {
    if (body.kind !== 'pipelined' && body.kind !== 'atomic') return NOTHING_TO_RELEASE;
    const growing = body.commands.filter((argv) => this.growthOf(argv) > 0);
    if (growing.length === 0) return NOTHING_TO_RELEASE;
    this.addGrowth(growing, 1);
    return () => this.addGrowth(growing, -1);
  }

  private addGrowth(commands: readonly Args[], sign: 1 | -1): void {
    for (const argv of commands) {
      const bytes = sign * this.growthOf(argv);
      for (const name of stateMachine.keys(argv).map(toKeyName)) {
        const total = (this.growth.get(name) ?? 0) + bytes;
        if (total > 0) this.growth.set(name, total);
        else this.growth.delete(name);
      }
    }
  }

  /** A command with a source and a destination, such as RENAME, can create a value of any size. */
  private growthOf(argv: Args): number {
    const request = resolveCommand(argv);
    if (request.kind === 'rejected') return 0;
    const { spec, keys } = request;
    if (keys.length > 1 && spec.policy === undefined && spec.scripts === undefined) return this.readBytesMax;
    const bytes = argv.reduce((sum, arg) => sum + arg.length, 0);
    return bytes < GROWTH_BYTES_MIN ? 0 : bytes;
  }
}

function isString({ state }: NodeSlot, key: Buffer): boolean {
  const cached = state.find(toKeyName(key));
  return typeof cached === 'object' && typeof cached.record === 'object' && cached.record.kind === 'string';
}

function sessionKey({ groupId, session }: ExecuteRequest): string {
  return `${groupId}:${session}`;
}
