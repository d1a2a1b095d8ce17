/**
 * Error messages shared by several commands, worded as in Redis 7.2.
 *
 * Clients and their test suites compare these messages, so they must match Redis exactly.
 */
import { CommandError } from './command-spec.js';

export const SYNTAX_ERROR = 'ERR syntax error';
export const OVER_SIZE_LIMIT = "OOM command not allowed when used memory > 'maxmemory'.";
export const LOW_DISK_SPACE =
  'MISCONF the disk is nearly full; commands that may need more space are rejected';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const NOT_A_FLOAT = 'ERR value is not a valid float';
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';
export const OUT_OF_RANGE = 'ERR offset is out of range';
export const NOT_POSITIVE = 'ERR value is out of range, must be positive';
export const OVERFLOW = 'ERR increment or decrement would overflow';
export const TOO_LONG = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)';
export const SAME_OBJECTS = 'ERR source and destination objects are the same';
export const INTERNAL_ERROR = 'ERR internal error';
export const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';
export const FUNCTION_NOT_FOUND = 'ERR Function not found';
export const FOREIGN_KEYS = 'ERR Script attempted to access a non local key in a cluster node';

/** Returns the arity error. `name` is the command's full name, such as `get` or `config|get`. */
export function wrongArity(name: string): string {
  return `ERR wrong number of arguments for '${name}' command`;
}

export function invalidExpireTime(name: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${name}' command`);
}

export function syntaxError(): CommandError {
  return new CommandError(SYNTAX_ERROR);
}

/**
 * Formats an argument for an error message as Redis does. It is truncated at the first zero byte or after
 * `maxBytes` bytes, and line breaks are replaced with spaces so that the reply stays on one line.
 */
export function quoteArg(bytes: Buffer, maxBytes = 128): string {
  const end = bytes.indexOf(0);
  const truncated = bytes.subarray(0, Math.min(maxBytes, end === -1 ? bytes.length : end));
  return truncated.toString().replace(/[\r\n]/g, ' ');
}

/** Returns the error for a known subcommand that was called with the wrong number of arguments. */
export function wrongSubcommandUse(container: string, subcommand: Buffer): string {
  const name = quoteArg(subcommand);
  return `ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container.toUpperCase()} HELP.`;
}

export const SCRIPT_BUSY =
  'BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.';
export const FUNCTION_BUSY =
  'BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.';
