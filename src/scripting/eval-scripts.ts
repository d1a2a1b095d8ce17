/**
 * EVAL's scripts: compiled once, then run from the memory that they were compiled into.
 *
 * Everything that a run depends on comes with it: the text, its arguments, the state, the time and the dice of its entry. Its budget is the
 * same on all replicas, so that all of them stop it at the same step.
 */
import { CommandError } from '../commands/core/command-spec.js';
import type { ScriptFlag, ScriptInput } from '../commands/scripts/script-engine.js';
import { scriptHead } from '../commands/scripts/shebang.js';
import type { Reply } from '../resp/reply.js';
import { Compiled } from './compiled-cache.js';
import { ERROR_HANDLER } from './environment.js';
import type { Surroundings } from './lua-host.js';
import { asLine } from './reply-conversion.js';
import { pushTexts, type Runner, replyOfRun, STEPS_MAX } from './runner.js';
import type { Sandbox } from './sandbox.js';
import { GLOBALS, type LuaVm } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

export interface Script {
  readonly image: MemoryImage;
  /** Undefined for a script without flags. */
  readonly flags: ReadonlySet<ScriptFlag> | undefined;
}

export class Scripts {
  private readonly compiled = new Compiled((text) => this.compile(text));

  constructor(private readonly runner: Runner) {}

  of(text: Buffer): Script {
    return this.compiled.of(text);
  }

  run({ image }: Script, { keys, args }: ScriptInput, surroundings: Surroundings, name: () => string): Reply {
    return this.runner.within((sandbox) => {
      const vm = sandbox.begin(image, STEPS_MAX, surroundings);
      // A script itself can't set globals.
      vm.setReadOnly(vm.main, GLOBALS, false);
      setGlobal(vm, 'KEYS', keys);
      setGlobal(vm, 'ARGV', args);
      vm.setReadOnly(vm.main, GLOBALS, true);
      return replyOfRun(sandbox, vm.lua.lua_pcall(vm.main, 0, 1, 1), name);
    });
  }

  private compile(text: Buffer): Script {
    const { flags, codeAt } = scriptHead(text);
    return { flags, image: this.runner.within((sandbox) => imageOf(sandbox, text.subarray(codeAt))) };
  }
}

/** The error handler and the script lie on the stack. */
function imageOf(sandbox: Sandbox, code: Buffer): MemoryImage {
  const vm = sandbox.begin(undefined, STEPS_MAX, undefined);
  vm.lua.lua_getfield(vm.main, GLOBALS, vm.cText(ERROR_HANDLER));
  if (vm.load(vm.main, code, '@user_script') !== 0)
    throw new CommandError(`ERR Error compiling script (new function): ${asLine(vm.text(vm.main, -1)!)}`);
  return sandbox.keep();
}

function setGlobal(vm: LuaVm, name: string, texts: readonly Buffer[]): void {
  pushTexts(vm, texts);
  vm.setField(vm.main, GLOBALS, name);
}
