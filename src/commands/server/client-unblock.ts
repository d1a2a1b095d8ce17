/** CLIENT UNBLOCK: ends another client's blocking command, either as if it had timed out or with an error. */
import { error, integer, type Reply } from '../../resp/reply.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand } from '../core/command-spec.js';
import type { Session } from './session.js';

export const unblock = {
  name: 'client|unblock',
  summary: 'Unblocks a client of this node that is blocked by a blocking command.',
  since: '5.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -3,
  ...flagsAndCategories('connection', ['admin', ...CONNECTION_FLAGS]),
  local: unblockClient,
} as const satisfies LocalCommand;

async function unblockClient(session: Session, args: Args): Promise<Reply> {
  const [, , clientId, mode] = args;
  const isError = mode !== undefined && isKeyword(mode, 'error');
  if (args.length > 4 || (mode !== undefined && !isError && !isKeyword(mode, 'timeout'))) {
    return error('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  }
  const id = Number(integerArgument(clientId!));
  return integer((await session.blocked.unblock(id, isError ? 'error' : 'timeout')) ? 1 : 0);
}
