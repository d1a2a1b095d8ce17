/** What functions that Lua calls can use: the VM, and the present run. */
import type { Reply } from '../resp/reply.js';
import type { ReadContext } from '../slot/model/txn.js';
import type { HostFunction, LuaVm } from './vm/lua-vm.js';

/** Functions by the names that scripts use. */
export type LuaLibrary = Readonly<Record<string, HostFunction>>;

/** How a script reaches the commands. */
export interface CommandExecutor {
  readonly context: ReadContext;
  /** Runs a command. The user's mistakes are replies; anything that it throws passes through the script. */
  call(argv: readonly Buffer[]): Reply;
  /** Whether the caller may run the command; undefined when there is no such command. */
  mayCall(argv: readonly Buffer[]): boolean | undefined;
}

export interface LuaHost {
  vm: LuaVm;
  /** The present run's access to commands; undefined while a library is loaded. */
  surroundings: CommandExecutor | undefined;
  /** How replies look to the script, and booleans of the script to its client. */
  protocol: 2 | 3;
}
