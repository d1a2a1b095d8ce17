/**
 * The blocked calls of this node's clients (node/clients/blocked/blocked-call.ts), and the events that wake or end them: a message from a leader, a lost peer,
 * CLIENT UNBLOCK, shutdown.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, isLoopBudgetSpent } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';

/** How CLIENT UNBLOCK ends a call: as if its time were over, or with an error. */
export type UnblockMode = 'timeout' | 'error';

export interface BlockedCallHandle {
  /** The client's table. */
  readonly tableId: number;
  /** The group's leader reports that this part of the call may now succeed. */
  wake(groupId: number, part: number): void;
  /** Registers the call again in each group for which `isLost` says that the leader may have dropped it from its wait queue. */
  registerAgain(isLost: (groupId: number, leaderNodeId: NodeId) => boolean): void;
  /** Resolves to false if the call ended in another way first, for example with an element. */
  unblock(mode: UnblockMode): Promise<boolean>;
  /** Closes the client's connection at shutdown, unless a request under way still brings an answer. */
  disconnect(): void;
}

export class BlockedCalls {
  /** The blocked call of each session, oldest first. */
  private readonly calls = new Map<string, BlockedCallHandle>();

  constructor(private readonly env: Pick<Env, 'defer' | 'loopIterationMs'>) {}

  add(session: string, call: BlockedCallHandle): void {
    // A blocking command holds its connection's next request until it is answered.
    invariant(!this.calls.has(session), 'a session has two blocked calls', { session });
    this.calls.set(session, call);
  }

  delete(session: string): void {
    this.calls.delete(session);
  }

  /** Wakes a session's call. An empty `session` makes all calls in the group register again. False: the session has no blocked call. */
  wake(groupId: number, session: string, part: number): boolean {
    if (session === '') {
      this.registerAgain((lost) => lost === groupId);
      return true;
    }
    const call = this.calls.get(session);
    call?.wake(groupId, part);
    return call !== undefined;
  }

  /** The peer has lost its wait queues or can't reach this node, so the calls that waited there register again. */
  peerDown(peer: NodeId): void {
    this.registerAgain((_groupId, leaderNodeId) => leaderNodeId === peer);
  }

  /** Resolves to whether the session was blocked and this ended its call. `mayUse`: the tables in which the caller may unblock clients. */
  async unblock(session: string, mode: UnblockMode, mayUse: (tableId: number) => boolean): Promise<boolean> {
    const call = this.calls.get(session);
    return call !== undefined && mayUse(call.tableId) && (await call.unblock(mode));
  }

  disconnectAll(): void {
    for (const call of [...this.calls.values()]) call.disconnect();
  }

  /** Yields to the event loop when the turn's time is spent: there may be thousands of calls. */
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
