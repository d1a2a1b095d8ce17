/**
 * SAVE, BGSAVE and LASTSAVE. A save checkpoints the replicas of the connected node to the storage engine. It
 * does not write an RDB file.
 */
import { error, integer, OK, simple } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { LocalCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';

const SAVE_SPEC = { since: '1.0.0', group: 'server' } as const;
const SAVE_FLAGS = ['admin', 'noscript', 'no_async_loading'] as const;
const IN_PROGRESS = error('ERR Background save already in progress');

const save = {
  name: 'save',
  summary: "Checkpoints this node's replicas to disk. Does not write an RDB file.",
  complexity: 'O(N) where N is the amount of data that has changed since the last checkpoint.',
  arity: 1,
  ...SAVE_SPEC,
  ...flagsAndCategories([], [...SAVE_FLAGS, 'no_multi']),
  local: operatorOnly(async (session) => {
    const { saves } = session.node;
    await session.waitForEarlierCommands();
    if (saves.isBackgroundSaveRunning) return IN_PROGRESS;
    return (await saves.save()) ? OK : error("ERR the checkpoint did not complete; see the node's log");
  }),
} as const satisfies LocalCommand;

const bgsave = {
  name: 'bgsave',
  summary: "Checkpoints this node's replicas to disk in the background. Does not write an RDB file.",
  complexity: 'O(1)',
  arity: -1,
  ...SAVE_SPEC,
  ...flagsAndCategories([], SAVE_FLAGS),
  local: operatorOnly(async (session, args) => {
    const { saves } = session.node;
    if (args.length > 2 || (args.length === 2 && !isKeyword(args[1]!, 'schedule')))
      return error(SYNTAX_ERROR);
    await session.waitForEarlierCommands();
    if (saves.isBackgroundSaveRunning) return IN_PROGRESS;
    void saves.saveInBackground();
    return simple('Background saving started');
  }),
} as const satisfies LocalCommand;

const lastsave = {
  name: 'lastsave',
  summary: "Returns the Unix timestamp of this node's last successful save.",
  complexity: 'O(1)',
  arity: 1,
  ...SAVE_SPEC,
  ...flagsAndCategories(['admin', 'dangerous'], ['loading', 'stale', 'fast']),
  local: ({ node }) => integer(node.saves.lastSaveSeconds),
} as const satisfies LocalCommand;

export const saveCommands = [save, bgsave, lastsave] as const;
