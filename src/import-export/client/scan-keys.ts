/** Reads the names of all keys of a table. */
import type { Env } from '../../runtime/env.js';
import { type Asker, ask } from './command-runner.js';
import { scannedOf } from './reply-accessors.js';

const SCAN_COUNT = 1000;

/** Answers pages of names, some of them empty. */
export async function* scan(
  asker: Asker,
  env: Pick<Env, 'after'>,
  database: string,
): AsyncGenerator<readonly Buffer[]> {
  for (let cursor: string | undefined = '0'; cursor !== undefined; ) {
    const [, reply] = await ask(asker, env, [
      ['SELECT', database],
      ['SCAN', cursor, 'COUNT', SCAN_COUNT],
    ]);
    const { next, found } = scannedOf(reply);
    yield found;
    cursor = next;
  }
}
