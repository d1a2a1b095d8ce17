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
 * without passwords. If the command has flags (`slot/model/call-flags.ts`), an argument of two bytes comes before
 * all others: 2 and the flags.
 *
 * Earlier releases use the same encoding, so it must not change.
 */

import { FormatError } from '../../util/bytes.js';
import type { Flagged } from './call-flags.js';
import { decodeInternalCommand, encodeInternalCommand, isInternalCommand } from './internal-command-codec.js';
import type { CommandBatch, RequestBody } from './request-body.js';
import type { Argv } from './state-machine.js';
import type { ScriptUser } from './txn.js';

const USER_MARKER = Buffer.from([1]);
const USER_PREFIX_ARGS = 3;
const FLAGS_MARKER = 2;
const VERBATIM_COMMANDS: ReadonlySet<string> = new Set(['part', 'resolve', 'forgetParts']);

interface Call extends Flagged {
  readonly argv: Argv;
  readonly user?: ScriptUser | undefined;
}

/**
 * Encodes a request body. A body of kind `'step'` holds one internal command, which the cluster itself sends
 * for a cross-slot transaction, a split or a merge. Any other body holds client commands.
 */
export function bodyToCommands(body: RequestBody): readonly Argv[] {
  if (body.kind === 'step') {
    body.encoded ??= [encodeInternalCommand(body.command)];
    return body.encoded;
  }
  const { commands, users, flags } = body;
  if (users === undefined && flags === undefined) return commands;
  return commands.map((argv, at) => encodeCall({ argv, user: users?.[at], flags }));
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
  if (!encoded.some(hasPrefix)) return { kind, commands: encoded };
  const calls = encoded.map(decodeCall);
  const { flags } = calls[0]!;
  return {
    kind,
    commands: calls.map(({ argv }) => argv),
    ...(calls.some(({ user }) => user !== undefined) && { users: calls.map(({ user }) => user) }),
    ...(flags !== undefined && { flags }),
  };
}

/** Returns true if encoding and decoding the body would yield an equal one. */
export function isEncodedVerbatim(body: RequestBody): boolean {
  if (body.watched !== undefined) return false;
  if (body.kind === 'step') return VERBATIM_COMMANDS.has(body.command.kind);
  return (
    bodyToCommands(body) === body.commands &&
    !body.commands.some((argv) => isInternalCommand(argv) || hasPrefix(argv))
  );
}

export function encodeCall({ argv, user, flags }: Call): Argv {
  if (flags !== undefined) return [Buffer.of(FLAGS_MARKER, flags), ...encodeCall({ argv, user })];
  if (user === undefined) return argv;
  return [USER_MARKER, Buffer.from(user.name), Buffer.from(user.permissions, 'latin1'), ...argv];
}

export function decodeCall(argv: Argv): Call {
  if (hasFlagsPrefix(argv)) return { ...decodeCall(argv.slice(1)), flags: argv[0]![1] };
  if (!hasUserPrefix(argv)) return { argv, user: undefined };
  const user = { name: argv[1]!.toString(), permissions: argv[2]!.toString('latin1') };
  return { argv: argv.slice(USER_PREFIX_ARGS), user };
}

/** Returns true if the command has a user or flags. */
export function hasPrefix(argv: Argv): boolean {
  return hasUserPrefix(argv) || hasFlagsPrefix(argv);
}

function hasFlagsPrefix(argv: Argv): boolean {
  return argv.length > 1 && argv[0]!.length === 2 && argv[0]![0] === FLAGS_MARKER;
}

function hasUserPrefix(argv: Argv): boolean {
  return argv.length > USER_PREFIX_ARGS && argv[0]!.length === 1 && argv[0]![0] === USER_MARKER[0];
}
