/**
 * The state shared by the host functions, which are the JavaScript functions that Lua can call: the VM and
 * the current script run.
 */
import { FEATURE_LEVEL, SCRIPT_COPY_LIMIT_LEVEL } from '../cluster/features.js';
import type { Reply } from '../resp/reply.js';
import type { ReadContext } from '../slot/model/txn.js';
import { MEMORY_BYTES_MAX, ScriptLimit } from './vm/limits.js';
import type { HostFunction, LuaVm } from './vm/lua-vm.js';

const COPIED_BYTES_MAX = 2 * MEMORY_BYTES_MAX;

/** A Lua library: host functions by the names that scripts use. */
export type LuaLibrary = Readonly<Record<string, HostFunction>>;

/** The interface through which a script executes Redis commands. */
export interface CommandExecutor {
  readonly context: ReadContext & { readonly featureLevel?: number };
  /**
   * Runs a command. User errors are returned as error replies. An exception propagates through the script,
   * which cannot catch it.
   */
  call(argv: readonly Buffer[]): Reply;
  /**
   * Returns whether the caller is permitted to run the command, or undefined if the command does not exist.
   */
  mayCall(argv: readonly Buffer[]): boolean | undefined;
}

/** Ends a synchronous attempt that has used up its time slice (`scripting/suspendable-run.ts`). */
export class SliceEnded {}

export interface LuaHost {
  vm: LuaVm;
  /** The command executor of the current run. Undefined while a function library is being loaded. */
  executor: CommandExecutor | undefined;
  /**
   * The RESP version set by `redis.setresp`. It determines how replies are converted for the script, and how
   * the script's booleans are returned.
   */
  protocol: 2 | 3;
  /** The size of the strings in the reply or the command that is being copied out of the VM. */
  copiedBytes: number;
}

/** The VM stores equal strings once, so its memory limit does not bound their copies. */
export function countCopy<Copy extends { readonly length: number }>(host: LuaHost, copy: Copy): Copy {
  host.copiedBytes += copy.length;
  if (host.copiedBytes <= COPIED_BYTES_MAX) return copy;
  if ((host.executor?.context.featureLevel ?? FEATURE_LEVEL) < SCRIPT_COPY_LIMIT_LEVEL) return copy;
  throw new ScriptLimit('memory');
}
