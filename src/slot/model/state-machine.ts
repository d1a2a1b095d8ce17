/**
 * The interface of the replicated state machine that a slot runs. The slot layer does not interpret commands;
 * `commands/core/state-machine.ts` implements this interface.
 */
import type { InternalCommand } from './internal-commands.js';
import type { ReadContext, Txn, View, WriteContext } from './txn.js';

export type Argv = readonly Buffer[];

export interface StateMachine<R> {
  read(view: View, argv: Argv, ctx: ReadContext): R;
  /**
   * Applies a write command. `failed` means that the command was rejected or its handler threw. In that case
   * every replica discards its changes, and the reply is an error.
   */
  apply(txn: Txn, argv: Argv, ctx: WriteContext): { readonly reply: R; readonly failed: boolean };
  /**
   * This method and `applyInternal` run an internal command, such as part of a cross-slot transaction, a
   * split or a merge. Internal commands never fail.
   */
  readInternal(view: View, command: InternalCommand): R;
  applyInternal(txn: Txn, command: InternalCommand): R;
  /** Signals that the next `commands` commands form one transaction. */
  beginTransaction?(commands: number): void;
  /**
   * Returns the keys that a command will access, as far as its arguments show. They are loaded in one batch.
   */
  keys(argv: Argv): readonly Buffer[];
  /** Returns the keys that the command reads but does not write. */
  keysRead?(argv: Argv): readonly Buffer[];
  /**
   * For a write that may turn out to change nothing, returns the name under which the read-only fast path
   * tracks its history (`slot/read-only-fast-path.ts`).
   */
  fastPathKey?(argv: Argv): string | undefined;
  /** Returns true if a write command also returns data that it has read. */
  returnsData?(argv: Argv): boolean;
  /**
   * Returns the cost of a command, measured in arguments. Needed for commands in which a single argument can
   * be large. Defaults to the number of arguments.
   */
  weight?(argv: Argv): number;
  /**
   * Support for blocking commands (`slot/blocked/blocked-clients.ts`). Running such a command as a read shows
   * whether an element is available for it.
   */
  readonly blocking?: BlockingRules<R>;
}

/** Describes what a blocking command waits for. */
export interface BlockingTarget {
  readonly keys: readonly Buffer[];
  /** Clients compete for the same elements only if they have the same `queue`. */
  readonly queue: string;
  /**
   * Maximum number of elements that the command removes. 0 means that it takes none away from other clients.
   */
  readonly popCount: number;
  /** True if the command changes nothing, so that its reply as a read is final. */
  readonly isRead: boolean;
}

export interface BlockingRules<R> {
  targetOf(argv: Argv): BlockingTarget;
  /** Returns how many elements at `key` are available to the command. */
  availableCount(view: View, argv: Argv, key: Buffer): number;
  /** The reply of a command that found no element. */
  readonly emptyReply: R;
  isEmptyReply(reply: R): boolean;
}
