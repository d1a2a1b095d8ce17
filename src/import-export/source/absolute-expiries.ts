/**
 * Converts relative expiries in a replication stream to absolute times.
 *
 * Servers before Redis 7 replicate an expiry as the client specified it, for example "in one hour". If the
 * command waited in the source's buffer during the initial sync, the key would expire too late by that delay.
 * The expiry is therefore computed from the time at which the source executed the command.
 */
import { type Arg, type Argv, findOption } from '../client/command-encoding.js';
import { commandName } from '../target/key-finder.js';

interface TimeFormat {
  readonly scale: 1 | 1000;
  readonly isRelative: boolean;
}

const SECONDS: TimeFormat = { scale: 1000, isRelative: true };
const MILLISECONDS: TimeFormat = { scale: 1, isRelative: true };
const UNIX_SECONDS: TimeFormat = { scale: 1000, isRelative: false };

/**
 * Commands whose argument after the key is a time, each mapped to its absolute equivalent and to the format
 * of that argument.
 */
const EXPIRE_COMMANDS: Readonly<Record<string, readonly [name: string, format: TimeFormat]>> = {
  expire: ['PEXPIREAT', SECONDS],
  pexpire: ['PEXPIREAT', MILLISECONDS],
  expireat: ['PEXPIREAT', UNIX_SECONDS],
  hexpire: ['HPEXPIREAT', SECONDS],
  hpexpire: ['HPEXPIREAT', MILLISECONDS],
  hexpireat: ['HPEXPIREAT', UNIX_SECONDS],
};
const EXPIRY_OPTIONS: Readonly<Record<string, TimeFormat>> = {
  ex: SECONDS,
  px: MILLISECONDS,
  exat: UNIX_SECONDS,
};

/**
 * Rewrites the command to use an absolute expiry in milliseconds. `executedAtMs` returns the estimated time
 * at which the source executed the command.
 */
export function withAbsoluteExpiry(argv: Argv, executedAtMs: () => number): Argv {
  const name = commandName(argv);
  const replacement = EXPIRE_COMMANDS[name];
  if (replacement !== undefined) {
    const [absolute, format] = replacement;
    return [absolute, argv[1]!, toUnixMs(argv[2]!, format, executedAtMs), ...argv.slice(3)];
  }
  switch (name) {
    case 'setex':
      return ['SET', argv[1]!, argv[3]!, 'PXAT', toUnixMs(argv[2]!, SECONDS, executedAtMs)];
    case 'psetex':
      return ['SET', argv[1]!, argv[3]!, 'PXAT', toUnixMs(argv[2]!, MILLISECONDS, executedAtMs)];
    case 'set':
      return rewriteExpiryOption(argv, 3, executedAtMs);
    case 'getex':
      return rewriteExpiryOption(argv, 2, executedAtMs);
    case 'restore':
    case 'restore-asking':
      return rewriteRestore(argv, executedAtMs);
    default:
      return argv;
  }
}

function toUnixMs(time: Arg, { scale, isRelative }: TimeFormat, executedAtMs: () => number): number {
  return Number(String(time)) * scale + (isRelative ? executedAtMs() : 0);
}

function rewriteExpiryOption(argv: Argv, from: number, executedAtMs: () => number): Argv {
  const at = findOption(argv, from, Object.keys(EXPIRY_OPTIONS));
  if (at < 0) return argv;
  const format = EXPIRY_OPTIONS[String(argv[at]).toLowerCase()]!;
  return argv.with(at, 'PXAT').with(at + 1, toUnixMs(argv[at + 1]!, format, executedAtMs));
}

function rewriteRestore(argv: Argv, executedAtMs: () => number): Argv {
  const isAbsolute = argv.slice(4).some((arg) => String(arg).toLowerCase() === 'absttl');
  if (isAbsolute || Number(String(argv[2])) === 0) return argv;
  return [...argv.with(2, toUnixMs(argv[2]!, MILLISECONDS, executedAtMs)), 'ABSTTL'];
}
