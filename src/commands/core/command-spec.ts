/**
 * Command specs: the declarative definition of a command. Validation, routing, the state machine, COMMAND and
 * the generated docs all read the same spec.
 *
 * A spec has one of three handlers. `read` and `write` are synchronous functions that run against one *slot*,
 * which is a shard with its own Raft group and not a Redis hash slot (see `slot/model/txn.ts` for the rules
 * they must follow). `local` runs on the node that the client is connected to. PUBLISH and SPUBLISH have both
 * `local` and `write`, because a script or transaction runs them as part of its log entry.
 *
 * Arguments are passed as argv with the command name first, which is how Redis counts arity and key
 * positions.
 *
 * A *table* is a separate keyspace with its own slots, like a Redis database.
 */

import type { ErrorKind, Reply } from '../../resp/reply.js';
import type { ReadContext, Txn, View, WriteContext } from '../../slot/model/txn.js';
import type { ModuleGroup } from '../../util/data-types.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import type { BlockingSpec } from './blocking-spec.js';
import type { Args, KeySpecs } from './key-specs.js';

export type { Args };

import type { Session } from '../server/session.js';

/**
 * Redis' request and response policies (command tips): how a cluster client divides a command among shards, and merges the
 * replies. Talus itself divides only commands without keys.
 */
export interface ShardPolicy {
  readonly request: 'multi_shard' | 'all_shards' | 'special';
  /**
   * `concat` is Redis' default: the partial replies are joined into one array, in key order for
   * `multi_shard`.
   */
  readonly response: 'concat' | 'agg_sum' | 'agg_logical_and' | 'all_succeeded' | 'special';
}

/**
 * How a command is routed when its keys do not determine the slots:
 * - `'scan'`: to one slot at a time, as selected by the cursor (SCAN).
 * - `'listKeys'`: to all slots, whose snapshots are read in many small steps (KEYS).
 * - `'randomKey'`: to all slots; if none finds a key, they are searched one by one in small steps
 *   (RANDOMKEY).
 * - `'range'`: to one slot after another until the page is full (TALUS.RANGE).
 * - `'databases'`: to all slots of all numbered databases (FLUSHALL).
 */
export type Routing = 'scan' | 'listKeys' | 'randomKey' | 'range' | 'databases';

/**
 * The role of a command in a MULTI transaction, for commands that are not simply queued:
 * - `'multi'`, `'exec'`, `'discard'`: MULTI, EXEC and DISCARD.
 * - `'watch'`: WATCH.
 * - `'select'`: the command is queued, and later commands refer to another database (SELECT).
 * - `'immediate'`: the command runs immediately, even inside a transaction.
 */
export type TransactionRole = 'multi' | 'exec' | 'discard' | 'watch' | 'select' | 'immediate';

/**
 * How a command uses scripts and functions. The client's node uses this to keep them identical in all slots
 * (`node/clients/script-manager.ts`). The kinds `'load'`, `'exists'` and `'flush'` stand for SCRIPT LOAD,
 * SCRIPT EXISTS and SCRIPT FLUSH.
 */
export type ScriptUse =
  | {
      readonly kind: 'call';
      /** How the call identifies the script. */
      readonly identifiedBy: 'text' | 'digest' | 'function';
      /** Name of the read-only variant of this command. Absent if this command is read-only itself. */
      readonly readOnlyCommand?: string;
      /** Name of the variant that takes the script's text instead of its SHA-1 digest. */
      readonly textCommand?: string;
    }
  | { readonly kind: 'load' | 'exists' | 'flush' }
  /** The command changes or lists the table's function libraries. */
  | { readonly kind: 'libraries' };

/** Describes the argument with which a command refers to another database by number. */
export interface DatabaseArgument {
  /** Returns the index of the database number among the arguments, or undefined if there is none. */
  at(args: Args): number | undefined;
  /**
   * If true, the number and the keyword before it may be omitted, in which case the command uses the current
   * database.
   */
  readonly isOptional: boolean;
}

/** Another command that does the work of a call, and the conversion of its reply. */
export interface Delegation {
  readonly argv: Args;
  convertReply(reply: Reply): Reply;
}

/**
 * How a local command relates to the commands that run in slots. It waits for those before it in a pipeline, and a
 * transaction keeps the order that is described here (`node/clients/exec-order.ts`).
 */
export interface Ordering {
  /** The commands that it must not be moved past. For a search command, only those that access documents count. */
  readonly conflictsWith?: 'flushes' | 'writes' | 'all';
  /** The commands that it should precede if it was sent before all of them. It is never rejected because of them. */
  readonly observes?: 'writes' | 'all';
  /** True if it has no effect that a failed transaction would have to undo. */
  readonly isReadOnly?: boolean;
  /** True if it changes something that is decided when a command is queued, such as the user. */
  readonly affectsQueuing?: boolean;
}

/** The fields that all command specs have. */
export interface CommandBase {
  /** The name in lower case. A subcommand has a full name such as `config|get`. */
  readonly name: string;
  readonly summary: string;
  readonly since: string;
  readonly group:
    | 'string'
    | 'bitmap'
    | 'hyperloglog'
    | 'geo'
    | 'hash'
    | 'set'
    | 'sorted-set'
    | 'list'
    | 'stream'
    | 'search'
    | 'generic'
    | 'connection'
    | 'server'
    | 'cluster'
    | 'sentinel'
    | 'transactions'
    | 'scripting'
    | 'pubsub'
    | ModuleGroup;
  readonly complexity: string;
  /** The number of arguments including the command name, as in Redis. A negative value is a minimum. */
  readonly arity: number;
  readonly flags: readonly string[];
  readonly categories: readonly string[];
  readonly keys?: KeySpecs;
  /**
   * For a command that computes key names while it runs (SORT): returns patterns whose hash slots cover all
   * of those keys, or undefined if the hash slots cannot be determined in advance.
   */
  readonly keyPatterns?: (args: Args) => readonly Buffer[] | undefined;
  readonly policy?: ShardPolicy;
  readonly routing?: Routing;
  /**
   * For a keyless read that wraps another command: returns the command that the node routes and runs in its
   * place. The arguments have been validated. Transactions and scripts call `read` instead.
   */
  delegate?(args: Args, isByRange: boolean): Delegation;
  /** True if the command removes all keys and indexes. */
  readonly isFlush?: boolean;
  readonly transactionRole?: TransactionRole;
  readonly scripts?: ScriptUse;
  readonly otherDatabase?: DatabaseArgument;
  /**
   * If true, later pipelined commands on this connection wait for this command's reply. Set it for commands
   * that read a whole table or change what later commands see.
   */
  readonly pausesPipeline?: boolean;
  /**
   * True for a read with a random result. Its reply must not be shared between clients that send identical
   * requests.
   */
  readonly isRandom?: boolean;
  /** If true, a RESP2 client may run the command while it is subscribed to Pub/Sub channels. */
  readonly allowedWhileSubscribed?: boolean;
  /** If true, the command sets the reply mode, and the new mode applies to its own reply (CLIENT REPLY). */
  readonly setsReplyMode?: boolean;
  /** If true, the command does not consume the flag that CLIENT CACHING sets for the next request. */
  readonly keepsCachingFlag?: boolean;
  /** By default, a command counts as a use of its keys unless the client has sent CLIENT NO-TOUCH. */
  readonly touches?: 'never' | 'always';
  /** Returns whether the call may use more space than it frees. Overrides the `denyoom` flag. */
  mayNeedSpace?(args: Args): boolean;
  /** For a blocking command, describes what it waits for. */
  readonly blocking?: BlockingSpec;
  readonly subcommands?: readonly CommandSpec[];
}

/**
 * A command that runs in a slot. All replicas must understand it, so it has a *feature level*: a version
 * number that every node must support before the command is accepted (`commands/core/feature-levels.ts`).
 */
export interface SlotCommand extends CommandBase {
  /**
   * The feature level that introduced the command. A new command takes the value of `FEATURE_LEVEL`
   * (cluster/features.ts).
   */
  readonly level: number;
  /**
   * Returns the feature level that this call's options require, for options that are newer than the command.
   * The arguments have been validated.
   */
  optionsLevel?(args: Args): number;
}

export interface ReadCommand extends SlotCommand {
  /** Returns whether the call needs only `View.head` of its keys. */
  isBlind?(args: Args): boolean;
  /**
   * Throws a `CommandError` for arguments that Redis would reject. Runs before dispatch, so invalid commands
   * are never logged.
   */
  validate?(args: Args): void;
  /** Runs the command. `scripts` is needed only by commands that run scripts. */
  read(view: View, args: Args, ctx: ReadContext, scripts: ScriptEngine): Reply;
  /**
   * Replaces `read` outside transactions and scripts, where the command does not have to finish in one step.
   */
  readStandalone?(view: View, args: Args, ctx: ReadContext): Reply;
  /** Replaces `read` in scripts that may write or are logged, if its reply can differ between replicas. */
  readDeterministic?(view: View, args: Args): Reply;
}

export interface WriteCommand extends SlotCommand {
  validate?(args: Args): void;
  /**
   * Returns the cost of the call, measured in arguments, for commands in which a single argument can cause a
   * lot of work.
   */
  weight?(args: Args): number;
  /**
   * Returns whether the call might not write anything. If so, the leader first tries it as a read, and logs
   * it only if it attempts a write (`slot/read-only-fast-path.ts`).
   */
  mayOnlyRead?(args: Args): boolean;
  /** Returns whether the call replaces or deletes its keys without reading them, so that their values need not be loaded. */
  isBlind?(args: Args): boolean;
  /**
   * Runs the command. Called by `commands/core/state-machine.ts`. Each spec supplies its own handler; for
   * example, SET's is in `commands/strings/string.ts`.
   */
  write(txn: Txn, args: Args, ctx: WriteContext, scripts: ScriptEngine): Reply;
}

/** A command that runs on the node that the client is connected to. */
export interface LocalCommand extends CommandBase {
  /** Returns undefined if the call is independent of the commands that access keys. It must not throw. */
  ordering?(args: Args, session: Session): Ordering | undefined;
  /** Set if it changes how the connection's commands are sent. It then waits, because earlier ones may not be sent yet. */
  readonly changesSending?: boolean;
  validate?(args: Args): void;
  /**
   * Runs the command. Returns a promise only if the reply needs asynchronous work, such as a password check
   * or cluster-wide stats.
   */
  local(session: Session, args: Args): Reply | Promise<Reply>;
}

export type CommandSpec = ReadCommand | WriteCommand | LocalCommand;

/**
 * An error caused by the client, which is sent as an error reply. It is the only exception that a handler or
 * `validate` may throw deliberately.
 */
export class CommandError extends Error {
  override readonly name = 'CommandError';

  /**
   * Skips capturing a stack trace, which is never used and would take several times as long as the command
   * itself.
   */
  constructor(
    message: string,
    readonly reason?: ErrorKind,
  ) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}
