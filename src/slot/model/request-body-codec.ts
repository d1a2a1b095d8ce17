/**
 * Encodes request bodies (`slot/model/request-body.ts`) as lists of commands, for the Raft log and for
 * forwarding between nodes. An internal command becomes a single command
 * (`slot/model/internal-command-codec.ts`).
 *
 * If a script runs as a user with restricted ACL permissions, three arguments are prepended to its command:
 *
 *   marker  name  permissions  eval ...
 *
 * The marker is the single byte 1, which no command name starts with. The permissions are in ACL syntax,
 * without passwords.
 *
 * Earlier releases use the same encoding, so it must not change.
 */
import { FormatError } from '../../util/bytes.js';
import { decodeInternalCommand, encodeInternalCommand, isInternalCommand } from './internal-command-codec.js';
import type { CommandBatch, RequestBody } from './request-body.js';
import type { Argv } from './state-machine.js';
import type { ScriptUser } from './txn.js';

const USER_MARKER = Buffer.from([1]);
const USER_PREFIX_ARGS = 3;

/**
 * Encodes a request body. A body of kind `'step'` holds one internal command, which the cluster itself sends
 * for a cross-slot transaction, a split or a merge. Any other body holds client commands.
 */
export function bodyToCommands(body: RequestBody): readonly Argv[] {
  if (body.kind === 'step') return [encodeInternalCommand(body.command)];
  const { commands, users } = body;
  return users === undefined ? commands : commands.map((argv, at) => addUserPrefix(argv, users[at]));
}

/**
 * Decodes a request body. `kind` applies only to client commands; an internal command always yields an
 * `InternalBatch`. Throws `FormatError`.
 */
export function bodyFromCommands(kind: CommandBatch['kind'], encoded: readonly Argv[]): RequestBody {
  if (encoded.some(isInternalCommand)) {
    if (encoded.length > 1)
      throw new FormatError('an internal command must be the only command in its request');
    return { kind: 'step', command: decodeInternalCommand(encoded[0]!) };
  }
  if (!encoded.some(hasUserPrefix)) return { kind, commands: encoded };
  return { kind, commands: encoded.map(stripUserPrefix), users: encoded.map(parseUserPrefix) };
}

export function addUserPrefix(argv: Argv, user: ScriptUser | undefined): Argv {
  if (user === undefined) return argv;
  return [USER_MARKER, Buffer.from(user.name), Buffer.from(user.permissions, 'latin1'), ...argv];
}

export function stripUserPrefix(argv: Argv): Argv {
  return hasUserPrefix(argv) ? argv.slice(USER_PREFIX_ARGS) : argv;
}

export function parseUserPrefix(argv: Argv): ScriptUser | undefined {
  if (!hasUserPrefix(argv)) return undefined;
  return { name: argv[1]!.toString(), permissions: argv[2]!.toString('latin1') };
}

function hasUserPrefix(argv: Argv): boolean {
  return argv.length > USER_PREFIX_ARGS && argv[0]!.length === 1 && argv[0]![0] === USER_MARKER[0];
}
