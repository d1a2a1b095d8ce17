/**
 * The registry of this node's blocked clients, such as those in BLPOP
 * (`node/clients/blocked/blocked-call.ts`). A blocked client is registered in a wait queue at the leader of
 * each slot (shard) that holds some of its keys, and each such registration is one part of its call. The
 * leader may be on another node, and knows the client only by its session name.
 *
 * The registry finds the call by that name, and delivers the events that wake or end it: a notification from
 * a slot's leader, the loss of a peer, CLIENT UNBLOCK, and shutdown.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, isLoopBudgetSpent } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';

/** How CLIENT UNBLOCK ends a call: as if it had timed out, or with an error. */
export type UnblockMode = 'timeout' | 'error';

export interface BlockedCallHandle {
  /** The client's table. */
  readonly tableId: number;
  /** Called when the group's leader reports that this part of the call may now succeed. */
  wake(groupId: number, part: number): void;
  /**
   * Registers the call again with each group for which `isLost` returns true, because the leader may have
   * dropped it from its wait queue.
   */
  registerAgain(isLost: (groupId: number, leaderNodeId: NodeId) => boolean): void;
  /**
   * Ends the call for CLIENT UNBLOCK. Resolves to false if the call ended in another way first, for example
   * by getting an element.
   */
  unblock(mode: UnblockMode): Promise<boolean>;
  /** Closes the client's connection at shutdown, unless a request in flight can still produce a reply. */
  disconnect(): void;
}

export class BlockedCalls {
  /** The blocked call of each session, oldest first. */
  private readonly calls = new Map<string, BlockedCallHandle>();

  constructor(private readonly env: Pick<Env, 'defer' | 'loopIterationMs'>) {}

  add(session: string, call: BlockedCallHandle): void {
    // A blocking command delays its connection's next request until it has been replied to.
    invariant(!this.calls.has(session), 'a session has two blocked calls', { session });
    this.calls.set(session, call);
  }

  delete(session: string): void {
    this.calls.delete(session);
  }

  /**
   * Wakes a session's call. Returns false if the session has no blocked call. An empty `session` makes all
   * calls in the group register again.
   */
  wake(groupId: number, session: string, part: number): boolean {
    if (session === '') {
      this.registerAgain((lost) => lost === groupId);
      return true;
    }
    const call = this.calls.get(session);
    call?.wake(groupId, part);
    return call !== undefined;
  }

  /**
   * Makes the calls that were waiting on `peer` register again, because the peer has lost its wait queues or
   * cannot reach this node.
   */
  peerDown(peer: NodeId): void {
    this.registerAgain((_groupId, leaderNodeId) => leaderNodeId === peer);
  }

  /**
   * Ends a session's blocked call, and resolves to whether it did so. `mayUse` returns whether the caller may
   * unblock clients of a table.
   */
  async unblock(session: string, mode: UnblockMode, mayUse: (tableId: number) => boolean): Promise<boolean> {
    const call = this.calls.get(session);
    return call !== undefined && mayUse(call.tableId) && (await call.unblock(mode));
  }

  disconnectAll(): void {
    for (const call of [...this.calls.values()]) call.disconnect();
  }

  /**
   * Makes the affected calls register again. There may be thousands of them, so this yields to the event loop
   * when its time slice is used up.
   */
  private registerAgain(isLost: (groupId: number, leaderNodeId: NodeId) => boolean): void {
    const calls = [...this.calls.values()];
    let at = 0;
    const processBatch = (): void => {
      while (at < calls.length) {
        calls[at++]!.registerAgain(isLost);
        if (at < calls.length && isLoopBudgetSpent(this.env)) return this.env.defer(processBatch);
      }
    };
    processBatch();
  }
}
