/**
 * INFO and TIME.
 *
 * The node supplies the INFO fields. This file only selects the requested sections and formats them as Redis
 * does.
 */
import { array, bulk, type Reply } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand } from '../core/command-spec.js';
import { textReply } from '../core/text-replies.js';
import type { Session } from './session.js';

const ALL_SECTIONS = ['all', 'everything'];
/** Long sections, which are included only if they are requested by name or with `all` or `everything`. */
const NON_DEFAULT_SECTIONS = ['Commandstats', 'Latencystats'];

const info = {
  name: 'info',
  summary: 'Returns information and statistics about the node.',
  ordering: () => ({ observes: 'writes', isReadOnly: true }),
  since: '1.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: -1,
  ...flagsAndCategories('dangerous', ['loading', 'stale']),
  local: runInfo,
} as const satisfies LocalCommand;

/**
 * Returns the requested sections in the node's order, regardless of the order of the arguments. Unknown
 * section names are ignored.
 */
async function runInfo(session: Session, args: Args): Promise<Reply> {
  const wanted = new Set(args.slice(1).map((name) => name.toString().toLowerCase()));
  const wantsAll = ALL_SECTIONS.some((name) => wanted.has(name));
  const wantsDefault = wanted.size === 0 || wanted.has('default');
  const isIncluded = (title: string): boolean =>
    wantsAll || wanted.has(title.toLowerCase()) || (wantsDefault && !NON_DEFAULT_SECTIONS.includes(title));
  const sections = (await session.node.info(session)).filter(([title]) => isIncluded(title));
  const texts = sections.map(([title, fields]) => {
    const lines = fields.map(([field, value]) => `${field}:${value}\r\n`);
    return `# ${title}\r\n${lines.join('')}`;
  });
  return textReply(texts.join('\r\n'));
}

const time = {
  name: 'time',
  summary: 'Returns the server time.',
  since: '2.6.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 1,
  ...flagsAndCategories([], ['loading', 'stale', 'fast']),
  local(session) {
    const microseconds = Math.floor(session.node.wallMs() * 1000);
    const seconds = Math.floor(microseconds / 1_000_000);
    return array([bulk(String(seconds)), bulk(String(microseconds - seconds * 1_000_000))]);
  },
} as const satisfies LocalCommand;

export const serverCommands = [info, time] as const;
