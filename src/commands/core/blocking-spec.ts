/**
 * Describes how a blocking command such as BLPOP or XREAD waits. The client's node (node/clients/blocked/)
 * and the leader of the key's slot (a shard with its own Raft group), which keeps the wait queues
 * (`slot/blocked/blocked-clients.ts`), both use this description.
 *
 * The command's handler never blocks. It returns a null reply if nothing is available, which is also the
 * command's behavior inside a transaction.
 */
import type { Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import type { Args } from './key-specs.js';

export interface BlockingSpec {
  /** Returns the timeout in milliseconds: infinity for no limit, or undefined if this call does not block. */
  timeoutMs(args: Args): number | undefined;
  /** Returns the keys to wait on. The default is all of the command's keys. */
  keys?(args: Args): readonly Buffer[];
  /** Returns the name of the wait queue. Clients in the same queue compete for the same elements of a key. */
  queueName(args: Args): string;
  /**
   * Returns the maximum number of elements that the call consumes, or 0 if the elements remain available to
   * other clients.
   */
  consumeCount(args: Args): number;
  /**
   * Returns the number of elements at `key` that are available to the call, or 0 if the key holds another
   * type.
   */
  availableCount(view: View, args: Args, key: Buffer): number;
  /** For a command that can take over the elements that other clients have left idle. */
  readonly claims?: {
    /** Returns undefined if this call claims nothing. */
    minIdleMs(args: Args): number | undefined;
    /** Returns negative infinity if `key` has no such element. */
    longestIdleMs(view: View, args: Args, key: Buffer, nowMs: number): number;
  };
  /**
   * Returns whether the call would do anything now. By default, a call is ready if any of its keys exists.
   */
  isReady?(view: View, args: Args): boolean;
  /**
   * Handles arguments that refer to a key's current state, such as `$` in XREAD. They must be resolved once,
   * or their meaning would change each time the command is resent.
   */
  readonly relativeArgs?: RelativeArgs;
  /**
   * Returns the same call for a subset of its keys, given by their indexes in the key list. If this method is
   * absent, all keys must be in one slot.
   */
  forKeys?(args: Args, keyIndexes: readonly number[]): Args;
  /** Set if the reply has the elements of all keys, instead of those of the first key that has any. */
  readonly servesAllKeys?: true;
}

export interface RelativeArgs {
  /** Returns the keys that have relative arguments. */
  keys(args: Args): readonly Buffer[];
  /** Returns the command that reads the current state of `key`. */
  queryCommand(key: Buffer): Args;
  /**
   * Returns `args` with the relative arguments replaced. `replies` are the replies to `queryCommand`, in key
   * order.
   */
  substitute(args: Args, replies: readonly Reply[]): Args;
}
