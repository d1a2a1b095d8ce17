/**
 * The interface through which the script and function commands run Lua code. It is implemented in
 * src/scripting and injected, because that directory imports the commands and not the other way around.
 */
import type { Reply } from '../../resp/reply.js';
import type { Suspension } from '../../slot/model/state-machine.js';
import type { LibraryStateCell, ReadContext, Txn, View, WriteContext } from '../../slot/model/txn.js';
import type { Args } from '../core/key-specs.js';

export type { Suspension };

/** The flags that a script or function can declare. */
export const SCRIPT_FLAGS = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
] as const;
export type ScriptFlag = (typeof SCRIPT_FLAGS)[number];

/** The text of a script, or the code of a library and the name of one of its functions. */
export interface Script {
  readonly code: Buffer;
  readonly functionName?: string;
  /** Where the library's variables persist. They are reset when `loadId` changes, and for each call without this. */
  readonly state?: { readonly cell: LibraryStateCell; readonly loadId: number | undefined };
}

/** Thrown when a script has ended because its `Suspension` rejected with `reason`. */
export class ScriptAbandoned {
  constructor(readonly reason: unknown) {}
}

export interface ScriptInput {
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
}

/** The environment in which a script runs. In a `read` environment, write commands are rejected. */
export type ScriptEnvironment = (
  | { readonly kind: 'read'; readonly view: View; readonly context: ReadContext }
  | { readonly kind: 'write'; readonly view: Txn; readonly context: WriteContext }
) & {
  /**
   * Returns the error reply if the script's user is not allowed to run a known command. Absent if the user is
   * unrestricted.
   */
  readonly checkPermission?: (argv: Args) => Reply | undefined;
};

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: ReadonlySet<ScriptFlag>;
  /** An opaque reference that only the engine interprets. */
  readonly ref: number;
}

export interface FunctionLibrary {
  readonly name: string;
  readonly functions: readonly LibraryFunction[];
}

export interface ScriptEngine {
  /** The Redis version that is reported to scripts. */
  readonly version: string;
  /**
   * Runs a script. As in Redis, an error raised by the script becomes its reply, and its earlier writes are
   * kept. Throws a `CommandError`, which discards all writes, if the script does not compile or exceeds its
   * budget.
   */
  run(script: Script, input: ScriptInput, environment: ScriptEnvironment): Reply;
  /** Like `run`, but has no instruction budget, and waits instead of throwing `PageFault`. */
  runSuspendable(
    script: Script,
    input: ScriptInput,
    environment: ScriptEnvironment & { readonly view: Txn },
    suspension: Suspension,
  ): Reply | Promise<Reply>;
  /** Throws a `CommandError` if the script does not compile. */
  check(text: Buffer): void;
  /** Returns the SHA-1 digest that identifies a script, as 40 hex digits. */
  digest(text: Buffer): string;
  /**
   * Loads a library's code and returns its name and functions. Throws a `CommandError` if it cannot be
   * loaded.
   */
  library(code: Buffer): FunctionLibrary;
}
