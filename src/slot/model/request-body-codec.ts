/**
 * Encodes groups (request-body.ts) as lists of commands, for the log and for forwarding. A step becomes one command (internal-command-codec.ts). If a user's rights
 * limit a script, that user is written in front of its command:
 *
 *     mark  name  rights  eval ...       mark: one byte, 1, that begins no command's name. rights: as ACL writes them, without passwords
 *
 * The earlier release 859279b uses the same encoding, so it must not change.
 */
import { FormatError } from '../../util/bytes.js';
import { isWrittenStep, readStep, writtenStep } from './internal-command-codec.js';
import type { CommandGroup, Group } from './request-body.js';
import type { Argv } from './state-machine.js';
import type { ScriptUser } from './txn.js';

const USER = Buffer.from([1]);
const WORDS_BEFORE = 3;

export function writtenCommands(group: Group): readonly Argv[] {
  if (group.kind === 'step') return [writtenStep(group.step)];
  const { commands, users } = group;
  return users === undefined ? commands : commands.map((argv, at) => withUser(argv, users[at]));
}

/** Decodes a group. `kind` applies to commands; a step always makes a group of kind `step`. Throws FormatError. */
export function readCommands(kind: CommandGroup['kind'], written: readonly Argv[]): Group {
  if (written.some(isWrittenStep)) {
    if (written.length > 1) throw new FormatError('a step among commands');
    return { kind: 'step', step: readStep(written[0]!) };
  }
  if (!written.some(hasUser)) return { kind, commands: written };
  return { kind, commands: written.map(withoutUser), users: written.map(userOf) };
}

export function withUser(argv: Argv, user: ScriptUser | undefined): Argv {
  if (user === undefined) return argv;
  return [USER, Buffer.from(user.name), Buffer.from(user.rights, 'latin1'), ...argv];
}

export function withoutUser(argv: Argv): Argv {
  return hasUser(argv) ? argv.slice(WORDS_BEFORE) : argv;
}

export function userOf(argv: Argv): ScriptUser | undefined {
  if (!hasUser(argv)) return undefined;
  return { name: argv[1]!.toString(), rights: argv[2]!.toString('latin1') };
}

function hasUser(argv: Argv): boolean {
  return argv.length > WORDS_BEFORE && argv[0]!.length === 1 && argv[0]![0] === USER[0];
}
