/** The calls of `calls.ts` as stories: each on its own fresh values. */
import assert from 'node:assert/strict';
import { KINDS } from './calls.js';
import type { Scenario } from './growth.js';
import type { QuietClient } from './quiet-cluster.js';

export function* callScenarios(kinds = Object.keys(KINDS)): Iterable<Scenario> {
  for (const kind of kinds) {
    const { fill, calls } = KINDS[kind]!;
    yield {
      name: `${kind}: ${fill}`,
      async tell(cluster, n) {
        const client = cluster.client(0);
        await done(client, 'flushall', n);
        if (isOfKeys(fill)) return;
        for (const key of ['{K}m', '{S}m']) await done(client, fill.replace(/\bK\b/g, key), n);
      },
    };
    for (const line of calls
      .split('\n')
      .map((one) => one.trim())
      .filter((one) => one !== '')) {
      yield {
        name: `${kind}: ${line}`,
        async tell(cluster, n, begin) {
          const client = cluster.client(0);
          if (isOfKeys(fill)) await done(client, `flushall ; ${fill}`, n);
          else await done(client, 'copy {K}m K replace ; copy {S}m S replace ; del T', n);
          begin();
          await done(client, line, n);
        },
      };
    }
  }
}

const isOfKeys = (fill: string): boolean => fill.includes('<K$');

async function done(client: QuietClient, line: string, n: number): Promise<void> {
  const commands = commandsOf(line, n);
  const replies = await client.ask(commands);
  assert.equal(replies.length, commands.length, 'the connection was closed');
  const wrong = replies.findIndex(({ kind }) => kind === 'error');
  assert.ok(wrong < 0, `${commands[wrong]?.slice(0, 5).join(' ')}: ${JSON.stringify(replies[wrong])}`);
}

/** In the language of calls.ts. */
export function commandsOf(line: string, n: number): readonly (readonly string[])[] {
  return line
    .replace(/<([^<>]*)>/g, (_, part: string) =>
      Array.from({ length: n }, (_, i) => part.replaceAll('$', String(i))).join(' '),
    )
    .replaceAll('N', String(n))
    .replace(/\bM\b/g, String(n / 2))
    .split(/ ;(?= |$)/)
    .map((one) =>
      [...one.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted?.replaceAll('\\n', '\n') ?? word),
    )
    .filter((words) => words.length > 0);
}
