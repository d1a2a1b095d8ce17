/**
 * What a command is: one row of data that the gate, the router, COMMAND, the docs and the log all read.
 *
 * A row has exactly one of `read`, `write` and `local`, but for what a node does by itself and a script as a part of its entry, which has
 * `local` and `write` (PUBLISH). `read` and `write` are synchronous functions of one slot
 * (slot/model/txn.ts says what may happen to them); `local` runs on the node that the client is connected to.
 * Arguments are argv with the command's name first, as Redis counts arity and key positions.
 */
import type { ErrorKind, Reply } from '../../resp/reply.js';
import type { ReadContext, Txn, View, WriteContext } from '../../slot/model/txn.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import type { BlockingSpec } from './blocking-spec.js';
import type { Args, KeySpecs } from './key-specs.js';

export type { Args };

import type { Session } from '../server/session.js';

/** Redis' command tips: how a command over many slots is split, and how its parts are merged. */
export interface ShardPolicy {
  readonly request: 'multi_shard' | 'all_shards' | 'special';
  /** `concat`: Redis' default, one array of all the parts (for multi_shard in the order of the keys). */
  readonly response: 'concat' | 'agg_sum' | 'agg_logical_and' | 'all_succeeded' | 'special';
}

/**
 * Which slots a command goes to, where the keys among its arguments don't say it:
 * - `walk`: one after the other, as its cursor says (SCAN);
 * - `names`: all of them, each by many small reads (KEYS);
 * - `sample`: all of them, and if none finds a key, one after the other by many small reads (RANDOMKEY);
 * - `range`: one after the other, until there is enough (TALUS.RANGE);
 * - `databases`: all slots of all numbered databases (FLUSHALL).
 */
export type Routing = 'walk' | 'names' | 'sample' | 'range' | 'databases';

/**
 * What a command is to a transaction, where MULTI doesn't simply queue it:
 * - `begins`, `runs`, `drops`: MULTI, EXEC, DISCARD;
 * - `guards`: WATCH;
 * - `turns`: queued, and what follows speaks of another database (SELECT);
 * - `passes`: done at once, whatever is queued.
 */
export type TransactionRole = 'begins' | 'runs' | 'drops' | 'guards' | 'turns' | 'passes';

/** What a command does with scripts and functions, which a node makes the same in all slots (node/clients/script-manager.ts). */
export type ScriptUse =
  | {
      readonly kind: 'call';
      /** What names the script. */
      readonly identifiedBy: 'text' | 'digest' | 'function';
      /** The command that does the same and may only read; missing where this one may only read, too. */
      readonly readOnlyCommand?: string;
      /** The command that takes the text in place of the digest. */
      readonly textCommand?: string;
    }
  | { readonly kind: 'load' | 'tell' | 'forget' }
  /** It changes or shows the table's functions. */
  | { readonly kind: 'libraries' };

/** Another database that a command names by its number. */
export interface DatabaseArgument {
  /** Which argument is the number; undefined: none. */
  at(args: Args): number | undefined;
  /** It may be left out, with the word before it: then the command stays in its own database. */
  readonly isOptional: boolean;
}

export interface CommandBase {
  /** Lower case; a subcommand's full name is `config|get`. */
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
    | 'json'
    | 'generic'
    | 'connection'
    | 'server'
    | 'cluster'
    | 'transactions'
    | 'scripting'
    | 'pubsub'
    | 'bloom'
    | 'cuckoo'
    | 'cms'
    | 'topk'
    | 'tdigest';
  readonly complexity: string;
  /** As Redis: the count with the name; negative: at least. */
  readonly arity: number;
  readonly flags: readonly string[];
  readonly categories: readonly string[];
  readonly keys?: KeySpecs;
  /**
   * For a command that reads keys which it names while it runs: words in whose hash slots all of these lie, or undefined where that
   * can't be told.
   */
  readonly keyPatterns?: (args: Args) => readonly Buffer[] | undefined;
  readonly policy?: ShardPolicy;
  readonly routing?: Routing;
  readonly transactionRole?: TransactionRole;
  readonly scripts?: ScriptUse;
  readonly otherDatabase?: DatabaseArgument;
  /** What its client has sent behind it waits for its answer: it reads all of a table, or changes what later commands find. */
  readonly pausesPipeline?: boolean;
  /** True for a read whose reply depends on chance: two clients must not be given the same one. */
  readonly isRandom?: boolean;
  /** May be asked in RESP2 by a client that listens to channels. */
  readonly allowedWhileSubscribed?: boolean;
  /** Its own reply goes by the mode that it sets (CLIENT REPLY). */
  readonly setsReplyMode?: boolean;
  /** CLIENT CACHING speaks of the request that comes after it. */
  readonly keepsCachingFlag?: boolean;
  /** May it need more room than it frees? Where the flag `denyoom` doesn't say. */
  mayNeedSpace?(args: Args): boolean;
  /** How a command waits until there is something for it. */
  readonly blocking?: BlockingSpec;
  readonly subcommands?: readonly CommandSpec[];
}

/** A command that runs in a slot, and that all replicas must therefore understand (feature-levels.ts). */
export interface SlotCommand extends CommandBase {
  /** The feature level that introduced the command. A new command takes the value of `FEATURE_LEVEL` (cluster/features.ts). */
  readonly level: number;
  /** The feature level that the options of this call need, if some are newer than the command. The arguments are valid. */
  optionsLevel?(args: Args): number;
}

export interface ReadCommand extends SlotCommand {
  /** Throws CommandError on arguments that Redis would refuse. Run at the gate, before anything is logged. */
  validate?(args: Args): void;
  /** `scripts`: for the few that run some. */
  read(view: View, args: Args, ctx: ReadContext, scripts: ScriptEngine): Reply;
  /** Replaces `read` outside transactions and scripts, where the command need not finish in one step. */
  readStandalone?(view: View, args: Args, ctx: ReadContext): Reply;
}

export interface WriteCommand extends SlotCommand {
  validate?(args: Args): void;
  /** As how many arguments it counts where one of them holds much. */
  weight?(args: Args): number;
  /** May such a call turn out to change nothing? Then it is tried as a read first (slot/read-only-fast-path.ts). */
  mayOnlyRead?(args: Args): boolean;
  /** Runs the command; state-machine.ts calls it. Each row names its own function: that of SET is in strings/string.ts. */
  write(txn: Txn, args: Args, ctx: WriteContext, scripts: ScriptEngine): Reply;
}

export interface LocalCommand extends CommandBase {
  validate?(args: Args): void;
  /** A promise only where the answer needs the world (password check, cluster-wide figures). */
  local(session: Session, args: Args): Reply | Promise<Reply>;
}

export type CommandSpec = ReadCommand | WriteCommand | LocalCommand;

/** The user's mistake, as a reply. The only exception that a handler or a `validate` may throw on purpose. */
export class CommandError extends Error {
  override readonly name = 'CommandError';

  /** Without a stack, which nobody reads and which takes several times as long as the command. */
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
