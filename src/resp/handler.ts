/** What a connection is made with, and the interface to what answers its requests. */

import type { FairScheduler } from './fair-scheduler.js';
import type { ConnectionLimits } from './limits.js';
import type { Reply } from './reply.js';
import type { ReplyWriter } from './writer.js';

/** No reply, as the client has asked for none (CLIENT REPLY OFF and SKIP). */
export const NO_REPLY = { kind: 'silence' } as const;
/** Stands for a reply that can't be given: the replies before it are sent, then the connection closes. */
export const CLOSE = { kind: 'close' } as const;

/**
 * How a request ends. Every request needs an ending: a client takes the next reply for that of its oldest request, so a missing one would give it the
 * reply to another.
 */
export type Completion = Reply | typeof NO_REPLY | typeof CLOSE;
/** Ends a request. It leads to `Connection.answer` (connection.ts), which keeps the replies in order. */
export type ReplyCallback = (completion: Completion) => void;

/** In a node this is `ClientSession` (node/clients/session.ts); `open` in node/process.ts makes one for each connection. */
export interface RequestHandler {
  /**
   * `answer` is called exactly once, now or later. `hold`: no further request of this connection is parsed before this answer (AUTH,
   * HELLO: they change how the next one is read).
   */
  execute(argv: Buffer[], respond: ReplyCallback): 'go' | 'hold';
  /** The client will send no more; it may still read, or be about to go. */
  inputEnded?(): void;
  /** The client is gone, or its connection is being cut. Called once. */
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
  /** May be shared by all connections of a process. */
  readonly writer?: ReplyWriter;
  /** Called before a client that leaves too much unread is cut off. */
  readonly onOutputLimit?: (connection: ClientStats, reason: string) => void;
}

export interface ClientStats {
  readonly id: number;
  readonly remoteAddress: string;
  /** Reply bytes that the client has not taken. */
  readonly unsentBytes: number;
}
