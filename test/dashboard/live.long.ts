/**
 * Tests the dashboard in a browser while a replica moves, a node is drained, and another is killed and
 * restarted. Also tests the phone layout and the login.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Browser } from 'playwright-core';
import { reasonMissing } from '../../testkit/debian.js';
import { signal } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { openDashboard, PHONE, startBrowser } from './browser.js';

const skip = reasonMissing('chromium') ?? false;
const VIEWS = ['Overview', 'Slots', 'Commands', 'Operations', 'Data'];
/** Replicas move a few at a time. */
const MOVES_MS_MAX = 180_000;
const pageErrors: string[] = [];
let cluster: TalusCluster;
let browser: Browser;
let url = '';

before(async () => {
  if (skip !== false) return;
  // As in a production deployment, the admin API and therefore the dashboard require the token.
  const environment = { TALUS_ADMIN_TOKEN_REQUIRED: 'true' };
  cluster = await TalusCluster.start({ nodes: 4, args: ['--slots', '8'], environment });
  browser = await startBrowser();
  url = `http://localhost:${cluster.pmPort + 1}/board/`;
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

test('every view works on a phone after logging in', { skip }, async () => {
  const page = await openDashboard(browser, url, pageErrors, PHONE);
  await page.getByLabel('Cluster token').fill('guessed');
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByText('invalid cluster token').waitFor();
  const token = readFileSync(join(cluster.dataDir, 'cluster-token'), 'utf8').trim();
  await page.getByLabel('Cluster token').fill(token);
  await page.getByRole('button', { name: 'Log in' }).click();
  for (const view of VIEWS) {
    await page.getByRole('link', { name: view }).click();
    await page.getByRole('main').getByRole('region').first().waitFor();
    const tooWide = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth');
    assert.ok(tooWide <= 0, `${view} is ${tooWide} pixels wider than the phone`);
  }
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('Cluster token').waitFor();
  await page.close();
});

test('the page updates automatically when a replica moves, a node is drained and a node is killed', {
  skip,
}, async () => {
  const page = await openDashboard(browser, `${url}#slots`, pageErrors);
  const token = readFileSync(join(cluster.dataDir, 'cluster-token'), 'utf8').trim();
  await page.getByLabel('Cluster token').fill(token);
  await page.getByRole('button', { name: 'Log in' }).click();

  const slot = page.getByRole('region', { name: 'Slots of table default' }).getByRole('row').nth(1);
  const before = await slot.innerText();
  await slot.getByRole('button', { name: 'Move replica…' }).click();
  const target = await page.getByLabel('To').innerText();
  const name = /^\S+/.exec(target.trim())![0];
  assert.ok(!before.includes(name), 'only nodes without a replica are offered');
  await page.getByText(/talus slot move default 0 id:\d id:\d/).waitFor();
  await page.getByRole('button', { name: 'Move replica', exact: true }).click();
  await slot.getByText(name).waitFor({ timeout: MOVES_MS_MAX });

  await page.getByRole('link', { name: 'Operations' }).click();
  await page
    .getByRole('region', { name: 'Finished' })
    .getByText('move slot 0')
    .waitFor({ timeout: MOVES_MS_MAX });
  const node = page.getByRole('region', { name: 'Nodes' }).getByRole('row', { name: 'node-2' });
  await node.getByRole('button', { name: 'Drain…' }).click();
  await page.getByRole('button', { name: 'Drain node-2' }).click();
  await page
    .getByRole('region', { name: 'Finished' })
    .getByText(/drain node \d \(node-2\)/)
    .waitFor({ timeout: MOVES_MS_MAX });
  await node.getByText('draining').waitFor();

  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByRole('heading', { name: 'Cluster is healthy' }).waitFor();
  signal(cluster.pidOf('node-3'), 'SIGKILL');
  await page
    .getByRole('alert', { name: 'Warnings' })
    .getByText(/node-3 \(\d\) is down/)
    .first()
    .waitFor();
  cluster.startAgain('node-3');
  await page.getByRole('heading', { name: 'Cluster is healthy' }).waitFor();
  assert.deepEqual(pageErrors, []);
  await page.close();
});
