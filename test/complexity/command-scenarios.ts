/** Turns each line of `command-cases.ts` into a scenario that runs on fresh values. */
import assert from 'node:assert/strict';
import { KINDS } from './command-cases.js';
import type { Scenario } from './complexity.js';
import type { QuietClient } from './quiet-cluster.js';

export function* commandScenarios(kinds = Object.keys(KINDS)): Iterable<Scenario> {
  for (const kind of kinds) {
    const { fill, calls } = KINDS[kind]!;
    yield {
      name: `${kind}: ${fill}`,
      async run(cluster, n) {
        const client = cluster.client(0);
        await executeLine(client, 'flushall', n);
        if (fillsManyKeys(fill)) return;
        for (const key of ['{K}m', '{S}m']) await executeLine(client, fill.replace(/\bK\b/g, key), n);
      },
    };
    for (const line of calls
      .split('\n')
      .map((one) => one.trim())
      .filter((one) => one !== '')) {
      yield {
        name: `${kind}: ${line}`,
        async run(cluster, n, startCounting) {
          const client = cluster.client(0);
          if (fillsManyKeys(fill)) await executeLine(client, `flushall ; ${fill}`, n);
          else await executeLine(client, 'copy {K}m K replace ; copy {S}m S replace ; del T', n);
          startCounting();
          await executeLine(client, line, n);
        },
      };
    }
  }
}

const fillsManyKeys = (fill: string): boolean => fill.includes('<K$');

async function executeLine(client: QuietClient, line: string, n: number): Promise<void> {
  const commands = parseCommands(line, n);
  const replies = await client.execute(commands);
  assert.equal(replies.length, commands.length, 'the connection was closed');
  const wrong = replies.findIndex(({ kind }) => kind === 'error');
  assert.ok(wrong < 0, `${commands[wrong]?.slice(0, 5).join(' ')}: ${JSON.stringify(replies[wrong])}`);
}

/** Expands a line in the notation of `command-cases.ts` into commands. */
export function parseCommands(line: string, n: number): readonly (readonly string[])[] {
  return line
    .replace(/<([^<>]*)>/g, (_, part: string) =>
      Array.from({ length: n }, (_, i) => part.replaceAll('$', String(i))).join(' '),
    )
    .replaceAll('N', String(n))
    .replace(/\bM\b/g, String(n / 2))
    .split(/ ;(?= |$)/)
    .map((one) =>
      [...one.matchAll(/"([^"]*)"|\S+/g)].map(([arg, quoted]) => quoted?.replaceAll('\\n', '\n') ?? arg),
    )
    .filter((args) => args.length > 0);
}
