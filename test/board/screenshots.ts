/**
 * `npm run board:screenshots`: the pictures of docs/guides/dashboard.md, of a small cluster with a little load. Small files: grey levels and few colours are
 * kept well by PNG.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { DESKTOP, type Look, openBoard, PHONE, startBrowser } from './browser.js';

const DIRECTORY = join(packageRoot(), 'docs/img');
/** Until there is something to be seen on the charts. */
const LOAD_MS = 90_000;
const SETTLE_MS = 3000;
/** Pictures can wait for a machine that is busy. */
const READY_MS_MAX = 300_000;
const PICTURES: readonly (readonly [file: string, view: string, look: Look])[] = [
  ['overview', 'overview', DESKTOP],
  ['slots', 'slots', { viewport: { width: 1280, height: 620 }, colorScheme: 'dark' }],
  ['commands', 'commands', { viewport: { width: 1280, height: 620 } }],
  ['phone', 'overview', { ...PHONE, colorScheme: 'dark' }],
];

const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, nodes: 4, readyMsMax: READY_MS_MAX });
const client = new Redis(cluster.port, '127.0.0.1');
const browser = await startBrowser();
try {
  await client.config('SET', 'slowlog-log-slower-than', '15000');
  let asked = 0;
  const load = setInterval(() => {
    asked++;
    const name = `user:${asked % 500}`;
    const reads = Array.from({ length: 4 }, () => client.get(name));
    const visits = asked % 50 === 0 ? client.lpush('visits', 'x') : client.incr('visits');
    // Errors are to be seen on the board.
    void Promise.allSettled([client.set(name, 'x'.repeat(100)), visits, ...reads]);
  }, 20);
  await sleep(LOAD_MS);
  const troubles: string[] = [];
  for (const [file, view, look] of PICTURES) {
    const page = await openBoard(
      browser,
      `http://localhost:${cluster.pmPort + 1}/board/#${view}`,
      troubles,
      look,
    );
    await sleep(SETTLE_MS);
    await page.screenshot({ path: join(DIRECTORY, `dashboard-${file}.png`) });
    await page.close();
  }
  clearInterval(load);
  for (const trouble of troubles) console.error(trouble);
} finally {
  await browser.close();
  client.disconnect();
  await cluster.stop();
}
