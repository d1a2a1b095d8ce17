/**
 * Iterates with SCAN over all keys of a table (a Talus keyspace, which a client selects like a Redis
 * database).
 */
import type { Env } from '../../runtime/env.js';
import type { Arg } from './command-encoding.js';
import { type CommandRunner, sendWithRetries } from './command-runner.js';
import { parseScanReply } from './reply-accessors.js';

const SCAN_COUNT = 1000;

/**
 * Yields the keys one page at a time. A page may be empty. Without `database`, scans the database that the
 * connection has selected.
 */
export async function* scanKeys(
  runner: CommandRunner,
  env: Pick<Env, 'after'>,
  database?: string,
): AsyncGenerator<readonly Buffer[]> {
  const select = database === undefined ? [] : [['SELECT', database]];
  for (let cursor: Arg | undefined = '0'; cursor !== undefined;) {
    const replies = await sendWithRetries(runner, env, [...select, ['SCAN', cursor, 'COUNT', SCAN_COUNT]]);
    const { next, elements } = parseScanReply(replies.at(-1));
    yield elements;
    cursor = next;
  }
}
