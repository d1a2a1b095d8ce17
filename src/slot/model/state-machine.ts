/**
 * The interface of the replicated state machine that a slot (a shard with its own Raft group) runs. The slot
 * layer does not interpret commands; `commands/core/state-machine.ts` implements this interface.
 *
 * `R` is the type of a reply. A `View` gives read access to the slot's keys, and a `Txn` also buffers writes.
 */
import type { InternalCommand } from './internal-commands.js';
import type { Indexer } from './secondary-index.js';
import type { PageFault, ReadContext, Txn, UndeclaredKeys, View, WriteContext } from './txn.js';

export type Argv = readonly Buffer[];

export interface Outcome<R> {
  readonly reply: R;
  readonly failed: boolean;
}

/** Lets a script that is not logged wait instead of starting over. */
export interface Suspension {
  /** Makes the missing data available. A rejection abandons the script. */
  load(fault: PageFault): Promise<void>;
  /**
   * Returns true if the script has used up its time slice. Cheap enough to call every few thousand steps or dozen
   * commands.
   */
  shouldYield(): boolean;
  /** Resolves when the script may continue. A rejection abandons it. */
  yield(): Promise<void>;
  /**
   * Set if the script runs only to find out what it will need. Instead of waiting, it throws a `PageFault`, which has no needs if it
   * takes too long. Its changes stay, so the caller must roll them back.
   */
  readonly isRehearsal?: true;
}

export interface StateMachine<R> {
  read(view: View, argv: Argv, ctx: ReadContext): R;
  /**
   * Applies a write command. `failed` means that the command was rejected or its handler threw. In that case
   * every replica discards its changes, and the reply is an error.
   */
  apply(txn: Txn, argv: Argv, ctx: WriteContext): Outcome<R>;
  /**
   * Like `apply`, for a command that is not logged. A script then never throws `PageFault` and has no instruction budget,
   * but waits through `suspension`. Its first commands may run more than once, and are undone with `Txn.savepoint`. If
   * it is abandoned with a client error, that is its reply. Any other reason rejects the promise.
   */
  applySuspendable?(
    txn: Txn,
    argv: Argv,
    ctx: WriteContext,
    suspension: Suspension,
  ): Outcome<R> | Promise<Outcome<R>>;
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
  /**
   * Tells whether the command may access keys beyond `keys`. A script *claims* each of them as it runs
   * (`View.claimKeys`), whereas SORT reads the keys of its patterns *unclaimed*.
   */
  undeclaredKeys?(argv: Argv): UndeclaredKeys | undefined;
  /** Returns true if the command does not read the values of its keys. This is only a hint. */
  isBlind?(argv: Argv): boolean;
  /** Returns true if the command may use more space than it frees. */
  mayNeedSpace?(argv: Argv): boolean;
  /** Returns the keys that the command reads but does not write. */
  keysRead?(argv: Argv): readonly Buffer[];
  /** Returns the keys for which the command needs only a shared lock. */
  sharedKeys?(argv: Argv): readonly Buffer[];
  /**
   * For a write that may turn out to change nothing, such as a script, returns a name that identifies it. The
   * leader first tries such a command as a read, and logs it only if it tries to write. It backs off per name
   * when these attempts fail (`slot/read-only-fast-path.ts`).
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
   * Support for blocking commands such as BLPOP (`slot/blocked/blocked-clients.ts`). The leader first runs
   * such a command as a read, and logs it only if an element is available.
   */
  readonly blocking?: BlockingRules<R>;
  /** The reply to an internal command that the slot runs itself. */
  readonly okReply?: R;
  /** The reply to a logged write that was skipped because the only copy of its key is corrupt. */
  readonly corruptReply?: R;
  /** Computes the entries of secondary indexes. */
  readonly indexer?: Indexer<R>;
}

/** Describes what a blocking command waits for. */
export interface BlockingTarget {
  readonly keys: readonly Buffer[];
  /**
   * The name of the wait queue within each key, such as `list`, `zset`, or one name per stream consumer
   * group. Clients compete for the same elements only if they are in the same queue.
   */
  readonly queue: string;
  /**
   * Maximum number of elements that the command consumes, for example 1 for BLPOP. It is 0 for XREAD, which
   * leaves the elements available to other clients.
   */
  readonly popCount: number;
  /** If set, the command also claims elements that other clients have left idle for this long. */
  readonly minIdleMs?: number | undefined;
  /** True if the command changes nothing, so that its reply as a read is final. */
  readonly isRead: boolean;
}

export interface BlockingRules<R> {
  targetOf(argv: Argv): BlockingTarget;
  /** Returns how many elements at `key` are available to the command. */
  availableCount(view: View, argv: Argv, key: Buffer): number;
  /** Required for targets with `minIdleMs`. Returns negative infinity if no element can be claimed at any time. */
  longestIdleMs?(view: View, argv: Argv, key: Buffer, nowMs: number): number;
  /** The reply of a command that found no element. */
  readonly emptyReply: R;
  isEmptyReply(reply: R): boolean;
}
