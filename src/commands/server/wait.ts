/**
 * WAIT and WAITAOF, which block until enough other replicas have this connection's latest writes on disk.
 *
 * The slot leaders track replication progress (`node/routing/wait-command.ts`). This file only validates the
 * arguments, using Redis' error messages.
 */
import { array, integer } from '../../resp/reply.js';
import { integerArgument, timeoutArgument } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { CommandError, type LocalCommand } from '../core/command-spec.js';
import { NOT_POSITIVE } from '../core/errors.js';

const wait = {
  name: 'wait',
  summary: "Blocks until the given number of other replicas have the connection's latest writes on disk.",
  since: '3.0.0',
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories(['blocking', 'connection'], ['blocking']),
  async local(session, args) {
    const needed = Math.min(Math.max(0, Number(integerArgument(args[1]!))), REPLICAS_MAX);
    const { count } = await session.waitForReplicas(needed, timeoutArgument(args[2]!));
    return integer(count);
  },
} as const satisfies LocalCommand;

/** In a quorum-mode table, a write is already synced to disk when it is acknowledged. */
const waitAof = {
  name: 'waitaof',
  summary:
    "Blocks until the connection's latest writes are synced to disk on the leaders and on the given number of other replicas.",
  since: '7.2.0',
  group: 'generic',
  complexity: 'O(1)',
  arity: 4,
  ...flagsAndCategories(['blocking', 'connection'], ['blocking']),
  async local(session, args) {
    const local = Number(integerArgument(args[1]!));
    if (local < 0 || local > 1) throw new CommandError(INVALID_NUMLOCAL);
    const needed = Number(integerArgument(args[2]!, NOT_POSITIVE));
    if (needed < 0) throw new CommandError(NOT_POSITIVE);
    const timeoutMs = timeoutArgument(args[3]!);
    if (local > 0 && session.isAsync) throw new CommandError(NUMLOCAL_IN_ASYNC_TABLE);
    const { count, isCommitted } = await session.waitForReplicas(
      Math.min(needed, REPLICAS_MAX),
      timeoutMs,
      local > 0,
    );
    return array([integer(isCommitted && !session.isAsync ? 1 : 0), integer(count)]);
  },
} as const satisfies LocalCommand;

const INVALID_NUMLOCAL = 'ERR value is out of range, must be between 0 and 1';
const NUMLOCAL_IN_ASYNC_TABLE =
  'ERR WAITAOF cannot be used when numlocal is set in an async table: its leaders do not report when a write is synced';

/** More replicas than any Raft group has. */
const REPLICAS_MAX = 1000;

export const waitCommands = [wait, waitAof] as const;
