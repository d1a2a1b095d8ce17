/**
 * Generates the small data directory of a released version, with that version's program: `node
 * dist/test/cluster/released/generate.js COMMIT`.
 *
 * Half of the data is written before a clean stop, so it is in the engine. The other half is written before a
 * SIGKILL, so it is only in the log.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { signal } from '../../../testkit/processes.js';
import { buildReleased } from '../../../testkit/released-build.js';
import { TalusCluster } from '../../../testkit/talus-cluster.js';
import { FIXTURES, RELEASES, readContents, writeContents } from './contents.js';

const release = RELEASES.find((commit) => commit === process.argv[2]);
if (release === undefined) throw new Error(`expected one of ${RELEASES.join(', ')}`);
const age = RELEASES.indexOf(release);
const build = buildReleased(release);
if (build === undefined) throw new Error(`commit ${release} is not in this clone`);
const args = ['--slots', '2', ...(age >= 2 ? ['--manager'] : [])];
const cluster = await TalusCluster.start({ nodes: 1, program: build.program, args });
const talus = (...command: string[]): Buffer =>
  execFileSync(process.execPath, [build.program, ...command, '--pm', cluster.pmAddress]);
try {
  await writeContents(await cluster.connect(), release, 'engine:');
  // Splits and merges have formats of their own.
  for (const slots of age >= 1 ? ['4', '3'] : []) talus('table', 'slots', 'default', slots, '--wait');
  if (age >= 3) talus('table', 'limit', 'default', '--size', '100mb', '--policy', 'allkeys-lfu');
  await cluster.halt();
  await cluster.launch();
  const client = await cluster.connect();
  await writeContents(client, release, 'log:');
  const replies = await readContents(client, release);
  for (const pid of cluster.processes()) signal(pid, 'SIGKILL');
  await cluster.halt();
  const archive = join(FIXTURES, `${release}.tar.gz`);
  execFileSync('tar', [
    '-czf',
    archive,
    '--exclude=log',
    '--owner=0',
    '--group=0',
    '-C',
    cluster.directory,
    'data',
  ]);
  writeFileSync(
    join(FIXTURES, `${release}.jsonl`),
    replies.map((reply) => `${JSON.stringify(reply)}\n`).join(''),
  );
} finally {
  await cluster.stop();
  build.remove();
}
