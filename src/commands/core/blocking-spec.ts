/**
 * What a row says of a command that waits until there is something for it: for whoever sends it (node/clients/blocked/) and for the
 * slot's leader, where its client stands in line (slot/blocked/blocked-clients.ts).
 *
 * Its handler never waits. It answers "nothing" where it finds nothing, which is also what it does in a transaction.
 */
import type { Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import type { Args } from './key-specs.js';

export interface BlockingSpec {
  /** In milliseconds, infinite for ever; undefined: this call doesn't wait. */
  timeoutMs(args: Args): number | undefined;
  /** The keys it waits for, where these are not all that it has. */
  keys?(args: Args): readonly Buffer[];
  /** Clients of the same queue take from the same elements of a key. */
  queueName(args: Args): string;
  /** Elements that it takes, at most; 0 where it leaves them to others, too. */
  consumeCount(args: Args): number;
  /** Elements that are at the key for it; of another type: none. */
  availableCount(view: View, args: Args, key: Buffer): number;
  /** Whether it would do anything at all. Where this is missing: when any of its keys is there. */
  isReady?(view: View, args: Args): boolean;
  /** Arguments that mean "as it is now", which would change each time the command is sent. */
  readonly relativeArgs?: RelativeArgs;
  /** The same command for some of its keys, which stand at these places among them. Missing: all of them must share a slot. */
  forKeys?(args: Args, keyIndexes: readonly number[]): Args;
}

export interface RelativeArgs {
  /** The keys that they are about. */
  keys(args: Args): readonly Buffer[];
  /** The command that tells what it is now with a key. */
  queryCommand(key: Buffer): Args;
  /** The arguments with what was answered, in the order of the keys. */
  substitute(args: Args, replies: readonly Reply[]): Args;
}
