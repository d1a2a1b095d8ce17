/**
 * What the rows of scripts and functions are handed to run them with. `scripting/` has it; it imports commands, never the other way.
 */
import type { Reply } from '../../resp/reply.js';
import type { ReadContext, Txn, View, WriteContext } from '../../slot/model/txn.js';
import type { Args } from '../core/key-specs.js';

/** What a script or a function may say of itself. */
export const SCRIPT_FLAGS = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
] as const;
export type ScriptFlag = (typeof SCRIPT_FLAGS)[number];

export interface ScriptInput {
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
}

/** Where a script runs: commands that write are refused where there is only a view. */
export type ScriptEnvironment = (
  | { readonly kind: 'read'; readonly view: View; readonly context: ReadContext }
  | { readonly kind: 'write'; readonly view: Txn; readonly context: WriteContext }
) & {
  /** The error for a known command that the script's user may not run. Absent: it has no limits. */
  readonly checkPermission?: (argv: Args) => Reply | undefined;
};

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: ReadonlySet<ScriptFlag>;
  /** The engine's own. */
  readonly ref: number;
}

export interface FunctionLibrary {
  readonly name: string;
  readonly functions: readonly LibraryFunction[];
}

export interface ScriptEngine {
  /** The version of Redis that scripts see. */
  readonly version: string;
  /**
   * A script's own errors are its reply, and what it wrote before stands, as in Redis. Throws CommandError where nothing may stand: it
   * doesn't compile, or has used up its budget.
   */
  run(text: Buffer, input: ScriptInput, environment: ScriptEnvironment): Reply;
  /** Throws CommandError unless it compiles. */
  check(text: Buffer): void;
  /** The digest by which a script is called: forty digits. */
  digest(text: Buffer): string;
  /** What is in a library's code; throws CommandError where it can't be loaded. */
  library(code: Buffer): FunctionLibrary;
  /** As `run`, of a function that the library has. */
  call(code: Buffer, name: string, input: ScriptInput, environment: ScriptEnvironment): Reply;
}
