/** Runs scripts and functions within a budget, and makes their replies. */

import { CommandError } from '../commands/core/command-spec.js';
import { error, type Reply } from '../resp/reply.js';
import { invariant } from '../util/assert.js';
import type { Dialect } from './environment.js';
import { asLine, takeReply } from './reply-conversion.js';
import { isLimit, Sandbox } from './sandbox.js';
import { sha1Hex } from './sha1.js';
import { adaptedBuild, BUILD_DIGEST } from './vm/lua-build.js';
import { type LuaVm, orStop, TYPE } from './vm/lua-vm.js';
import { Module } from './vm/web-assembly.js';

/**
 * Steps of a run: iterations of Lua's loop, and other work that is charged. About a quarter of a second on an ordinary machine:
 * after longer silence other nodes would take this node for dead.
 */
export const STEPS_MAX = 100_000_000;
const BUDGET_SPENT =
  'ERR the script did more than a script may (steps, memory or depth): nothing of it was kept';

export class Runner {
  private made: Sandbox | undefined;

  /** `readBuild` reads the VM's file. It is called when the first script comes. */
  constructor(
    private readonly readBuild: () => Uint8Array,
    readonly dialect: Dialect,
  ) {}

  /** Memory of the VM; 0 until the first script has come. */
  get memoryBytes(): number {
    return this.made?.host.vm.memory.length ?? 0;
  }

  /** Runs something within the budget. A run that exceeds it has no effect, alike on all replicas, and answers `spent`. */
  within<Result>(run: (sandbox: Sandbox) => Result, spent = BUDGET_SPENT): Result {
    const { sandbox } = this;
    try {
      return run(sandbox);
    } catch (thrown) {
      if (isLimit(thrown)) throw new CommandError(spent);
      throw thrown;
    }
  }

  /** The VM. If it can't be made, this replica can't go on, as the others run the script. */
  private get sandbox(): Sandbox {
    this.made ??= orStop('scripts cannot run on this node', () => {
      const build = this.readBuild();
      const isOurs = sha1Hex(Buffer.from(build)) === BUILD_DIGEST;
      invariant(isOurs, 'the installed wasmoon-lua5.1 is not the release that Talus was made with');
      return new Sandbox(new Module(adaptedBuild(build)), this.dialect);
    });
    return this.made;
  }
}

/** The reply for the result that `lua_pcall` has left on the stack. `name` is the name of the function in errors. */
export function replyOfRun({ host }: Sandbox, status: number, name: () => string): Reply {
  const { vm } = host;
  if (status === 0) return takeReply(host, vm.main);
  if (vm.lua.lua_type(vm.main, -1) !== TYPE.table) {
    const text = vm.text(vm.main, -1) ?? 'execution failure';
    return error(`ERR Error running script ${name()}, ${asLine(text)}`);
  }
  const source = fieldOf(vm, 'source');
  const line = fieldOf(vm, 'line');
  const where = source === undefined || line === undefined ? '' : ` script: ${name()}, on ${source}:${line}.`;
  return error(`${fieldOf(vm, 'err') ?? 'ERR unknown error'}${where}`);
}

/** A field of the table on top of the stack, where it is a text or a number. */
export function fieldOf(vm: LuaVm, name: string): string | undefined {
  vm.pushText(vm.main, name);
  vm.lua.lua_rawget(vm.main, -2);
  const text = vm.text(vm.main, -1);
  vm.lua.lua_settop(vm.main, -2);
  return text === undefined ? undefined : asLine(text);
}

/** Pushes a table of these texts. */
export function pushTexts(vm: LuaVm, texts: readonly Buffer[]): void {
  vm.lua.lua_createtable(vm.main, texts.length, 0);
  texts.forEach((text, at) => {
    vm.pushBytes(vm.main, text);
    vm.lua.lua_rawseti(vm.main, -2, at + 1);
  });
}
