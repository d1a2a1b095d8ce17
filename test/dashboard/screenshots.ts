/**
 * Takes the screenshots for docs/guides/dashboard.md, of a small cluster under light load. The files are
 * small because PNG compresses their few colors well.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { DESKTOP, openDashboard, type PageOptions, PHONE, startBrowser } from './browser.js';

const DIRECTORY = join(packageRoot(), 'docs/img');
/** Long enough for the charts to show data. */
const LOAD_MS = 90_000;
const SETTLE_MS = 3000;
/** A generous timeout, since the machine may be busy. */
const READY_MS_MAX = 300_000;
const SCREENSHOTS: readonly (readonly [file: string, view: string, pageOptions: PageOptions])[] = [
  ['overview', 'overview', DESKTOP],
  ['slots', 'slots', { viewport: { width: 1280, height: 620 }, colorScheme: 'dark' }],
  ['commands', 'commands', { viewport: { width: 1280, height: 620 } }],
  ['phone', 'overview', { ...PHONE, colorScheme: 'dark' }],
];

const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, nodes: 4, readyMsMax: READY_MS_MAX });
const client = new Redis(cluster.port, '127.0.0.1');
const browser = await startBrowser();
try {
  const tokenFile = join(cluster.dataDir, 'cluster-token');
  const backup = await cluster.talus(
    'backup',
    join(cluster.directory, 'backup'),
    '--cluster-token-file',
    tokenFile,
  );
  if (backup.code !== 0) throw new Error(`the backup failed: ${backup.stderr}`);
  await client.config('SET', 'slowlog-log-slower-than', '15000');
  let requests = 0;
  const load = setInterval(() => {
    requests++;
    const name = `user:${requests % 500}`;
    const reads = Array.from({ length: 4 }, () => client.get(name));
    const visits = requests % 50 === 0 ? client.lpush('visits', 'x') : client.incr('visits');
    // Some commands fail on purpose, so that the dashboard shows errors.
    void Promise.allSettled([client.set(name, 'x'.repeat(100)), visits, ...reads]);
  }, 20);
  await sleep(LOAD_MS);
  const pageErrors: string[] = [];
  for (const [file, view, pageOptions] of SCREENSHOTS) {
    const page = await openDashboard(
      browser,
      `http://localhost:${cluster.pmPort + 1}/board/#${view}`,
      pageErrors,
      pageOptions,
    );
    await sleep(SETTLE_MS);
    await page.screenshot({ path: join(DIRECTORY, `dashboard-${file}.png`) });
    await page.close();
  }
  clearInterval(load);
  for (const pageError of pageErrors) console.error(pageError);
} finally {
  await browser.close();
  client.disconnect();
  await cluster.stop();
}
