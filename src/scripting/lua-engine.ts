/** Runs scripts and functions for commands. */
import { CommandError } from '../commands/core/command-spec.js';
import type {
  FunctionLibrary,
  ScriptEngine,
  ScriptFlag,
  ScriptInput,
  ScriptPlace,
} from '../commands/scripts/script-engine.js';
import type { Reply } from '../resp/reply.js';
import { CommandCalls } from './command-calls.js';
import { Scripts } from './eval-scripts.js';
import { Libraries } from './function-libraries.js';
import type { Runner } from './runner.js';
import { sha1Hex } from './sha1.js';

export class LuaEngine implements ScriptEngine {
  readonly version: string;
  private readonly scripts: Scripts;
  private readonly libraries: Libraries;

  constructor(runner: Runner) {
    this.version = runner.dialect.version;
    this.scripts = new Scripts(runner);
    this.libraries = new Libraries(runner);
  }

  digest(text: Buffer): string {
    return sha1Hex(text);
  }

  check(text: Buffer): void {
    this.scripts.of(text);
  }

  run(text: Buffer, input: ScriptInput, place: ScriptPlace): Reply {
    const script = this.scripts.of(text);
    const calls = this.callsOf(place, script.flags);
    return calls.around(() => this.scripts.run(script, input, calls, () => this.digest(text)));
  }

  library(code: Buffer): FunctionLibrary {
    return this.libraries.of(code);
  }

  call(code: Buffer, name: string, input: ScriptInput, place: ScriptPlace): Reply {
    const library = this.libraries.of(code);
    const one = library.functions.find((each) => each.name === name)!;
    const calls = this.callsOf(place, one.flags);
    return calls.around(() => this.libraries.call(library, one, input, calls));
  }

  /** `flags` is undefined for a script without flags, which has the rights that scripts always had. */
  private callsOf(place: ScriptPlace, flags: ReadonlySet<ScriptFlag> | undefined): CommandCalls {
    const isReadOnly = flags?.has('no-writes') === true;
    if (place.kind === 'read' && flags !== undefined && !isReadOnly)
      throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
    return new CommandCalls(place, isReadOnly || place.kind === 'read', this);
  }
}
