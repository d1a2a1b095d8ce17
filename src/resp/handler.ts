/**
 * The interface between a client `Connection` and the handler that executes its requests, and the options for
 * creating a connection.
 */

import type { ClientMemory } from './client-memory.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { ConnectionLimits } from './limits.js';
import type { Reply } from './reply.js';
import type { Timing } from './reply-batcher.js';
import type { ReplyWriter } from './writer.js';

/**
 * Completes a request without a reply, because the client has turned replies off (CLIENT REPLY OFF and SKIP).
 */
export const NO_REPLY = { kind: 'noReply' } as const;
/**
 * Completes a request for which no reply can be given. The earlier replies are sent, and then the connection
 * is closed.
 */
export const CLOSE = { kind: 'close' } as const;

/**
 * How a request completes. Every request must complete, because clients match replies to requests by order,
 * so a missing reply would shift all later ones.
 */
export type Completion = Reply | typeof NO_REPLY | typeof CLOSE;
/** Completes a request. The connection (resp/connection.ts) takes care of sending the replies in order. */
export type ReplyCallback = (completion: Completion) => void;

/**
 * Executes the requests of one connection. In a node this is `ClientSession` (node/clients/session.ts), which
 * node/process.ts creates for each connection.
 */
export interface RequestHandler {
  /**
   * Executes a request, and calls `respond` exactly once, either synchronously or later.
   *
   * Returns `resume` if the next request may be dispatched. Returns `hold` if the next request must not be
   * parsed until this one completes, as for AUTH and HELLO, which change how later requests are read.
   */
  execute(argv: Buffer[], respond: ReplyCallback): 'resume' | 'hold';
  /** A hint that this request is next, and will run together with those of other clients. It must have no effect. */
  expect?(argv: Buffer[]): Timing;
  /**
   * Called when the client closes its sending side. It may still be reading, or may be about to disconnect.
   */
  inputEnded?(): void;
  /** Whether the client has started a transaction, which a shutdown gives it time to finish. */
  readonly isInTransaction?: boolean;
  /** Whether the client has Pub/Sub subscriptions. A shutdown closes such connections last. */
  readonly isSubscriber?: boolean;
  /** Called once, when the client has disconnected or the server is closing the connection. */
  closed(): void;
}

export interface ConnectionOptions {
  readonly id: number;
  /** `host:port` of the client and of this server, for CLIENT LIST. */
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly limits: ConnectionLimits;
  /** Shared by all connections of a server. */
  readonly scheduler: FairScheduler;
  /** Shared by all connections of a node. */
  readonly memory: ClientMemory;
  /** May be shared by all connections of a process. */
  readonly writer?: ReplyWriter;
  /** Called before a client is disconnected for leaving too much output unread. */
  readonly onOutputLimit?: (connection: ClientStats, reason: string, isInput: boolean) => void;
}

export interface ClientStats {
  readonly id: number;
  readonly remoteAddress: string;
  /** Reply bytes that the client has not read yet. */
  readonly unsentBytes: number;
}
