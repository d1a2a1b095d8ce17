/**
 * The Lua implementation of `ScriptEngine`, which the EVAL and FCALL commands use to run scripts and
 * functions.
 */

import { CommandError } from '../commands/core/command-spec.js';
import { LOW_DISK_SPACE, OVER_SIZE_LIMIT } from '../commands/core/errors.js';
import type {
  FunctionLibrary,
  Script,
  ScriptEngine,
  ScriptEnvironment,
  ScriptFlag,
  ScriptInput,
  Suspension,
} from '../commands/scripts/script-engine.js';
import type { Reply } from '../resp/reply.js';
import { checksOwnSpace, type Flagged, hasFlag, TABLE_FULL } from '../slot/model/call-flags.js';
import type { Txn } from '../slot/model/txn.js';
import { sha1Hex } from '../util/hashes.js';
import { type ScriptCallObserver, scriptCalls } from './call-observer.js';
import { CommandCalls, type FaultPolicy } from './command-calls.js';
import { EvalScripts } from './eval-scripts.js';
import { FunctionLibraries } from './function-libraries.js';
import type { Invocation, ScriptRunner } from './runner.js';
import { SuspendableRun } from './suspendable-run.js';

export class LuaEngine implements ScriptEngine {
  readonly version: string;
  private readonly scripts: EvalScripts;
  private readonly libraries: FunctionLibraries;

  constructor(private readonly runner: ScriptRunner) {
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

  library(code: Buffer): FunctionLibrary {
    return this.libraries.get(code);
  }

  run(script: Script, input: ScriptInput, environment: ScriptEnvironment): Reply {
    const { invocation, flags } = this.prepare(script, input);
    const calls = this.createCommandCalls(environment, flags, { kind: 'restart' }, scriptCalls.observer);
    return calls.runScript(() => this.runner.run(invocation, calls));
  }

  runSuspendable(
    script: Script,
    input: ScriptInput,
    environment: ScriptEnvironment & { readonly view: Txn },
    suspension: Suspension,
  ): Reply | Promise<Reply> {
    const { invocation, flags } = this.prepare(script, input);
    const observer = suspension.isRehearsal ? undefined : scriptCalls.observer;
    const createCalls = (policy: FaultPolicy): CommandCalls =>
      this.createCommandCalls(environment, flags, policy, observer);
    return new SuspendableRun(this.runner, invocation, createCalls, environment.view, suspension).start();
  }

  private prepare(
    called: Script,
    input: ScriptInput,
  ): { readonly invocation: Invocation; readonly flags: ReadonlySet<ScriptFlag> | undefined } {
    const { code, functionName } = called;
    if (functionName === undefined) {
      const script = this.scripts.get(code);
      return {
        invocation: this.scripts.invocation(script, input, () => this.digest(code)),
        flags: script.flags,
      };
    }
    const library = this.libraries.get(code);
    const registered = library.functions.find(({ name }) => name === functionName)!;
    return {
      invocation: this.libraries.invocation(library, registered, input, called),
      flags: registered.flags,
    };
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
    policy: FaultPolicy,
    observer: ScriptCallObserver | undefined,
  ): CommandCalls {
    const isReadOnly = flags?.has('no-writes') === true;
    if (environment.kind === 'read' && flags !== undefined && !isReadOnly)
      throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
    const spaceError = isReadOnly || flags?.has('allow-oom') ? undefined : spaceErrorOf(environment.context);
    if (spaceError !== undefined && flags !== undefined) throw new CommandError(spaceError);
    return new CommandCalls(
      environment,
      isReadOnly || environment.kind === 'read',
      this,
      spaceError,
      policy,
      observer,
    );
  }
}

function spaceErrorOf(context: Flagged): string | undefined {
  if (!checksOwnSpace(context)) return undefined;
  return hasFlag(context, TABLE_FULL) ? OVER_SIZE_LIMIT : LOW_DISK_SPACE;
}
