/**
 * Iterates with SCAN over all keys of a table (a Talus keyspace, which a client selects like a Redis
 * database).
 */
import type { Env } from '../../runtime/env.js';
import { type CommandRunner, sendWithRetries } from './command-runner.js';
import { parseScanReply } from './reply-accessors.js';

const SCAN_COUNT = 1000;

/** Yields the keys one page at a time. A page may be empty. */
export async function* scanKeys(
  runner: CommandRunner,
  env: Pick<Env, 'after'>,
  database: string,
): AsyncGenerator<readonly Buffer[]> {
  for (let cursor: string | undefined = '0'; cursor !== undefined; ) {
    const [, reply] = await sendWithRetries(runner, env, [
      ['SELECT', database],
      ['SCAN', cursor, 'COUNT', SCAN_COUNT],
    ]);
    const { next, elements } = parseScanReply(reply);
    yield elements;
    cursor = next;
  }
}
