/** The state machine that a slot runs. The slot itself doesn't know what commands mean: commands/core/state-machine.ts implements this. */
import type { InternalCommand } from './internal-commands.js';
import type { ReadContext, Txn, View, WriteContext } from './txn.js';

export type Argv = readonly Buffer[];

export interface StateMachine<R> {
  read(view: View, argv: Argv, ctx: ReadContext): R;
  /** `failed`: the command was refused or its handler threw; its effects are dropped, on every replica alike, and the reply is an error. */
  apply(txn: Txn, argv: Argv, ctx: WriteContext): { readonly reply: R; readonly failed: boolean };
  /** These two run a step of a unit, a split or a merge. A step never fails. */
  readInternal(view: View, command: InternalCommand): R;
  applyInternal(txn: Txn, command: InternalCommand): R;
  /** Announces that the next `commands` commands form one transaction. */
  beginTransaction?(commands: number): void;
  /** The keys that a command will touch, as far as its arguments show; they are loaded together. */
  keys(argv: Argv): readonly Buffer[];
  /** The keys that the command only reads. */
  keysRead?(argv: Argv): readonly Buffer[];
  /** For a write that may change nothing: the name under which the results of its trials are remembered (slot/read-only-fast-path.ts). */
  fastPathKey?(argv: Argv): string | undefined;
  /** Whether a logged command also returns data that it has read. */
  returnsData?(argv: Argv): boolean;
  /** The cost of a command, counted in arguments, for commands whose single arguments may hold much. Default: the number of arguments. */
  weight?(argv: Argv): number;
  /** Rules for blocking commands (slot/blocked/blocked-clients.ts). Running one as a read shows whether there is anything for it. */
  readonly blocking?: BlockingRules<R>;
}

/** What a command waits for. */
export interface BlockingTarget {
  readonly keys: readonly Buffer[];
  /** Clients with the same queue compete for the same elements; clients of different queues don't. */
  readonly queue: string;
  /** Most elements that the command takes; 0: it takes none away from other clients. */
  readonly popCount: number;
  /** True if the command changes nothing, so that its reply as a read is final. */
  readonly isRead: boolean;
}

export interface BlockingRules<R> {
  targetOf(argv: Argv): BlockingTarget;
  /** How many elements one of its keys holds for the command. */
  availableCount(view: View, argv: Argv, key: Buffer): number;
  /** The reply of a command that found nothing. */
  readonly emptyReply: R;
  isEmptyReply(reply: R): boolean;
}
