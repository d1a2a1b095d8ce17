/**
 * `node dist/test/conformance/modules-table.js [--write]`: how many answers of documents, filters and
 * sketches are those of Redis 8, by module. With `--write` the table goes into
 * docs/reference/redis-suite.md.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { documentVerdicts, type Verdict } from './check-documents.js';
import { filterVerdicts } from './check-filters.js';

export const PAGE = join(packageRoot(), 'docs/reference/redis-suite.md');
const TABLE = /(?<=<!-- modules -->\n).*(?=<!-- \/modules -->)/s;

export function allVerdicts(): readonly Verdict[] {
  return [...documentVerdicts(), ...filterVerdicts()];
}

/** Leaves out commands of other families, such as TYPE, which some cases call. */
export function tableOf(verdicts: readonly Verdict[]): string {
  const own = verdicts.filter(({ command }) => command.includes('.'));
  const row = (name: string, cases: readonly Verdict[]): string =>
    `| ${name} | ${cases.length} | ${cases.filter(({ fault }) => fault === undefined).length} |\n`;
  const json = own.filter(({ command }) => command.startsWith('json.'));
  const bloom = own.filter(({ command }) => !command.startsWith('json.'));
  return `| Module | Cases | Passed |\n|---|---|---|\n${row('RedisJSON', json)}${row('RedisBloom', bloom)}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const verdicts = allVerdicts();
  const table = tableOf(verdicts);
  if (process.argv.includes('--write'))
    writeFileSync(
      PAGE,
      readFileSync(PAGE, 'utf8').replace(TABLE, () => table),
    );
  console.log([table, ...verdicts.flatMap(({ fault }) => fault ?? [])].join('\n'));
}
