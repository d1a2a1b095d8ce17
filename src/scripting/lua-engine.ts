/**
 * The Lua implementation of `ScriptEngine`, which the EVAL and FCALL commands use to run scripts and
 * functions.
 */

import { CommandError } from '../commands/core/command-spec.js';
import { LOW_DISK_SPACE, OVER_SIZE_LIMIT } from '../commands/core/errors.js';
import type {
  FunctionLibrary,
  ScriptEngine,
  ScriptEnvironment,
  ScriptFlag,
  ScriptInput,
} from '../commands/scripts/script-engine.js';
import type { Reply } from '../resp/reply.js';
import { checksOwnSpace, type Flagged, hasFlag, TABLE_FULL } from '../slot/model/call-flags.js';
import { sha1Hex } from '../util/hashes.js';
import { CommandCalls } from './command-calls.js';
import { EvalScripts } from './eval-scripts.js';
import { FunctionLibraries } from './function-libraries.js';
import type { ScriptRunner } from './runner.js';

export class LuaEngine implements ScriptEngine {
  readonly version: string;
  private readonly scripts: EvalScripts;
  private readonly libraries: FunctionLibraries;

  constructor(runner: ScriptRunner) {
    this.version = runner.profile.version;
    this.scripts = new EvalScripts(runner);
    this.libraries = new FunctionLibraries(runner);
  }

  digest(text: Buffer): string {
    return sha1Hex(text);
  }

  check(text: Buffer): void {
    this.scripts.get(text);
  }

  run(text: Buffer, input: ScriptInput, environment: ScriptEnvironment): Reply {
    const script = this.scripts.get(text);
    const calls = this.createCommandCalls(environment, script.flags);
    return calls.runScript(() => this.scripts.run(script, input, calls, () => this.digest(text)));
  }

  library(code: Buffer): FunctionLibrary {
    return this.libraries.get(code);
  }

  call(code: Buffer, name: string, input: ScriptInput, environment: ScriptEnvironment): Reply {
    const library = this.libraries.get(code);
    const libraryFunction = library.functions.find((candidate) => candidate.name === name)!;
    const calls = this.createCommandCalls(environment, libraryFunction.flags);
    return calls.runScript(() => this.libraries.call(library, libraryFunction, input, calls));
  }

  /**
   * Creates the executor for the commands that one run calls. `flags` are the script's shebang flags, or
   * undefined if it declares none. As in Redis, a read-only command such as EVAL_RO accepts a script without
   * flags and fails only its writes, but rejects a script that declares flags without `no-writes`. A shortage of
   * space is treated in the same way.
   */
  private createCommandCalls(
    environment: ScriptEnvironment,
    flags: ReadonlySet<ScriptFlag> | undefined,
  ): CommandCalls {
    const isReadOnly = flags?.has('no-writes') === true;
    if (environment.kind === 'read' && flags !== undefined && !isReadOnly)
      throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
    const spaceError = isReadOnly || flags?.has('allow-oom') ? undefined : spaceErrorOf(environment.context);
    if (spaceError !== undefined && flags !== undefined) throw new CommandError(spaceError);
    return new CommandCalls(environment, isReadOnly || environment.kind === 'read', this, spaceError);
  }
}

function spaceErrorOf(context: Flagged): string | undefined {
  if (!checksOwnSpace(context)) return undefined;
  return hasFlag(context, TABLE_FULL) ? OVER_SIZE_LIMIT : LOW_DISK_SPACE;
}
