/** CLIENT UNBLOCK: ends the wait of another client, as if its time were over or with an error. */
import { error, integer, type Reply } from '../../resp/reply.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { CONNECTION_FLAGS, traits } from '../core/command-flags.js';
import type { Args, LocalRow } from '../core/command-spec.js';
import type { Session } from './session.js';

export const unblock = {
  name: 'client|unblock',
  summary: 'Unblocks a client of the node that waits in a blocking command.',
  since: '5.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -3,
  ...traits('connection', ['admin', ...CONNECTION_FLAGS]),
  local: unblockClient,
} as const satisfies LocalRow;

async function unblockClient(session: Session, args: Args): Promise<Reply> {
  const [, , clientId, how] = args;
  const isError = how !== undefined && isWord(how, 'error');
  if (args.length > 4 || (how !== undefined && !isError && !isWord(how, 'timeout'))) {
    return error('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  }
  const id = Number(integerArgument(clientId!));
  return integer((await session.blocked.unblock(id, isError ? 'error' : 'timeout')) ? 1 : 0);
}
