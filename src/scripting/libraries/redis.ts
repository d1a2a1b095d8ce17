/**
 * The `redis` library for Lua scripts: calling commands, building replies, and the functions for logging and
 * replication.
 */
import { usesRedis74Behavior } from '../../commands/core/feature-levels.js';
import { formatDouble } from '../../resp/number.js';
import type { Reply } from '../../resp/reply.js';
import { fromLatin1 } from '../../util/bytes.js';
import { sha1Hex } from '../../util/hashes.js';
import { type CommandExecutor, countCopy, type LuaHost, type LuaLibrary } from '../lua-host.js';
import { pushError, pushReply } from '../reply-conversion.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';

/**
 * The steps charged for each command call, in addition to the cost of its arguments. A step is the unit of
 * the instruction budget, which limits how long a script runs.
 */
const CALL_STEPS = 500;
const ARGUMENT_STEPS = 50;
const LOG_LEVEL_MAX = 3;
const REPLICATION_FLAGS = 3;

export function redisLibrary(host: LuaHost): LuaLibrary {
  return { ...commandFunctions(host), ...controlFunctions(host) };
}

function raiseError(host: LuaHost, state: LuaState, message: string): never {
  pushError(host, state, `ERR ${message}`);
  return host.vm.raise(state);
}

function requireOneArgument(host: LuaHost, state: LuaState, message: string): void {
  if (host.vm.lua.lua_gettop(state) !== 1) raiseError(host, state, message);
}

function commandFunctions(host: LuaHost): LuaLibrary {
  return {
    call: (state) => callCommand(host, state, true),
    pcall: (state) => callCommand(host, state, false),
    error_reply(state) {
      if (!hasSingleStringArgument(host, state)) return pushArgumentError(host, state);
      pushError(host, state, normalizeErrorMessage(host.vm.text(state, 1)!));
      return 1;
    },
    status_reply(state) {
      if (!hasSingleStringArgument(host, state)) return pushArgumentError(host, state);
      const { lua } = host.vm;
      lua.lua_createtable(state, 0, 1);
      lua.lua_pushvalue(state, 1);
      host.vm.setField(state, -2, 'ok');
      return 1;
    },
    sha1hex(state) {
      requireOneArgument(host, state, 'wrong number of arguments');
      const bytes = host.vm.bytes(state, 1) ?? Buffer.alloc(0);
      host.vm.charge(bytes.length * 4);
      host.vm.pushText(state, sha1Hex(bytes));
      return 1;
    },
    acl_check_cmd(state) {
      const argv = readCommandArgs(host, state);
      if (typeof argv === 'string') return raiseError(host, state, argv);
      const mayCall = host.executor?.mayCall(argv);
      if (mayCall === undefined)
        return raiseError(host, state, 'Invalid command passed to redis.acl_check_cmd()');
      return pushBoolean(host, state, mayCall);
    },
  };
}

/**
 * Returns the functions that select the RESP version, and the logging, replication and debugger functions,
 * which exist for compatibility with Redis.
 */
function controlFunctions(host: LuaHost): LuaLibrary {
  return {
    setresp(state) {
      requireOneArgument(host, state, 'redis.setresp() requires one argument.');
      const protocol = host.vm.lua.lua_tonumber(state, 1);
      if (protocol !== 2 && protocol !== 3) raiseError(host, state, 'RESP version must be 2 or 3.');
      host.protocol = protocol as 2 | 3;
      return 0;
    },
    // Validates the arguments but logs nothing, because every replica would log the message.
    log(state) {
      const { lua } = host.vm;
      if (lua.lua_gettop(state) < 2) raiseError(host, state, 'redis.log() requires two arguments or more.');
      if (lua.lua_isnumber(state, 1) === 0)
        raiseError(host, state, 'First argument must be a number (log level).');
      const level = Math.trunc(lua.lua_tonumber(state, 1));
      if (!(level >= 0 && level <= LOG_LEVEL_MAX)) raiseError(host, state, 'Invalid debug level.');
      return 0;
    },
    // Has no effect, because every replica runs the script.
    set_repl(state) {
      requireOneArgument(host, state, 'redis.set_repl() requires one argument.');
      if ((host.vm.lua.lua_tonumber(state, 1) & ~REPLICATION_FLAGS) !== 0)
        raiseError(
          host,
          state,
          'Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.',
        );
      return 0;
    },
    replicate_commands: (state) => pushBoolean(host, state, true),
    breakpoint: (state) => pushBoolean(host, state, false),
    debug: () => 0,
  };
}

export const LOG_LEVELS = { LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 } as const;
export const REPLICATION_CONSTANTS = {
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_SLAVE: 2,
  REPL_REPLICA: 2,
  REPL_ALL: 3,
} as const;

function callCommand(host: LuaHost, state: LuaState, raises: boolean): number {
  const { vm, executor } = host;
  const argv = readCommandArgs(host, state);
  if (typeof argv === 'string' || executor === undefined) {
    vm.lua.lua_settop(state, 0);
    pushError(host, state, `ERR ${argv}`);
    return raises ? vm.raise(state) : 1;
  }
  vm.charge(CALL_STEPS + argv.length * ARGUMENT_STEPS);
  // The arguments stay on the stack until now, so that the call can be repeated after a page fault.
  const reply = executor.call(argv);
  vm.lua.lua_settop(state, 0);
  pushReply(host, state, reply);
  return raises && isError(reply, host, executor) ? vm.raise(state) : 1;
}

/**
 * Returns true if `redis.call` must raise the reply as an error. A module command can fail in only one of the
 * RESP versions. Log entries whose feature level (cluster version) is below `REDIS_74_LEVEL` return such an
 * error instead of raising it, as older replicas do.
 */
function isError(reply: Reply, { protocol }: LuaHost, { context }: CommandExecutor): boolean {
  if (reply.kind !== 'either' || !usesRedis74Behavior(context)) return reply.kind === 'error';
  return (protocol === 3 ? reply.resp3 : reply.resp2).kind === 'error';
}

/** Returns the command's arguments from the Lua stack, or an error message if they are invalid. */
function readCommandArgs(host: LuaHost, state: LuaState): Buffer[] | string {
  const { vm } = host;
  host.copiedBytes = 0;
  const { lua } = vm;
  const count = lua.lua_gettop(state);
  if (count === 0) return 'Please specify at least one argument for this redis lib call';
  const argv = new Array<Buffer>(count);
  for (let at = 0; at < count; at++) {
    const bytes = vm.stringArgument(state, at + 1);
    if (bytes !== undefined) argv[at] = countCopy(host, bytes);
    // Lua's own conversion of numbers to strings would lose precision.
    else if (lua.lua_type(state, at + 1) === TYPE.number)
      argv[at] = fromLatin1(formatDouble(lua.lua_tonumber(state, at + 1)));
    else return 'Lua redis lib command arguments must be strings or integers';
  }
  return argv;
}

function hasSingleStringArgument({ vm }: LuaHost, state: LuaState): boolean {
  return vm.lua.lua_gettop(state) === 1 && vm.lua.lua_type(state, 1) === TYPE.string;
}

function pushArgumentError(host: LuaHost, state: LuaState): number {
  pushError(host, state, 'ERR wrong number or type of arguments');
  return 1;
}

/**
 * Normalizes the message for `redis.error_reply`. The first word is the error code, and a message of only one
 * word gets the code `ERR`.
 */
function normalizeErrorMessage(bytes: string): string {
  const text = Buffer.from(bytes.startsWith('-') ? bytes.slice(1) : bytes, 'latin1').toString();
  return text.includes(' ') ? text.replace(/^[\r\n]+|[\r\n]+$/g, '') : `ERR ${text}`;
}

function pushBoolean(host: LuaHost, state: LuaState, value: boolean): number {
  host.vm.lua.lua_pushboolean(state, value ? 1 : 0);
  return 1;
}
