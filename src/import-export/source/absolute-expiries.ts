/**
 * Makes expiries absolute. Servers before Redis 7 send their replicas expiries as clients wrote them: "in an hour". A command that waited in the
 * source's buffer while the copy was loading would expire its key later by that time. So the hour counts from when the source ran the command.
 */
import { type Argv, findOption, type Word } from '../client/command-encoding.js';
import { nameOf } from '../target/key-finder.js';

interface Unit {
  readonly scale: 1 | 1000;
  readonly isRelative: boolean;
}

const SECONDS: Unit = { scale: 1000, isRelative: true };
const MILLISECONDS: Unit = { scale: 1, isRelative: true };
const SECONDS_AT: Unit = { scale: 1000, isRelative: false };

/** Commands with a time behind the key, and the command with an absolute time that replaces each. */
const BEHIND_KEY: Readonly<Record<string, readonly [name: string, unit: Unit]>> = {
  expire: ['PEXPIREAT', SECONDS],
  pexpire: ['PEXPIREAT', MILLISECONDS],
  expireat: ['PEXPIREAT', SECONDS_AT],
  hexpire: ['HPEXPIREAT', SECONDS],
  hpexpire: ['HPEXPIREAT', MILLISECONDS],
  hexpireat: ['HPEXPIREAT', SECONDS_AT],
};
const OPTIONS: Readonly<Record<string, Unit>> = { ex: SECONDS, px: MILLISECONDS, exat: SECONDS_AT };

/** The command with an absolute time in milliseconds. `doneAtMs`: the latest time at which the source can have run it. */
export function withAbsoluteExpiry(argv: Argv, doneAtMs: () => number): Argv {
  const name = nameOf(argv);
  const behindKey = BEHIND_KEY[name];
  if (behindKey !== undefined) {
    const [absolute, unit] = behindKey;
    return [absolute, argv[1]!, momentOf(argv[2]!, unit, doneAtMs), ...argv.slice(3)];
  }
  switch (name) {
    case 'setex':
      return ['SET', argv[1]!, argv[3]!, 'PXAT', momentOf(argv[2]!, SECONDS, doneAtMs)];
    case 'psetex':
      return ['SET', argv[1]!, argv[3]!, 'PXAT', momentOf(argv[2]!, MILLISECONDS, doneAtMs)];
    case 'set':
      return withOption(argv, 3, doneAtMs);
    case 'getex':
      return withOption(argv, 2, doneAtMs);
    case 'restore':
    case 'restore-asking':
      return restored(argv, doneAtMs);
    default:
      return argv;
  }
}

function momentOf(written: Word, { scale, isRelative }: Unit, doneAtMs: () => number): number {
  return Number(String(written)) * scale + (isRelative ? doneAtMs() : 0);
}

function withOption(argv: Argv, from: number, doneAtMs: () => number): Argv {
  const at = findOption(argv, from, Object.keys(OPTIONS));
  if (at < 0) return argv;
  const unit = OPTIONS[String(argv[at]).toLowerCase()]!;
  return argv.with(at, 'PXAT').with(at + 1, momentOf(argv[at + 1]!, unit, doneAtMs));
}

function restored(argv: Argv, doneAtMs: () => number): Argv {
  const isAbsolute = argv.slice(4).some((word) => String(word).toLowerCase() === 'absttl');
  if (isAbsolute || Number(String(argv[2])) === 0) return argv;
  return [...argv.with(2, momentOf(argv[2]!, MILLISECONDS, doneAtMs)), 'ABSTTL'];
}
