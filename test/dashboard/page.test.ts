/**
 * Tests the dashboard in a browser against a small cluster: the first screen, safe display of arbitrary keys,
 * layout, size limits, backups, and confirmation of changes.
 */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Browser, Page } from 'playwright-core';
import { packageVersion } from '../../src/rpc/grpc/package-root.js';
import { reasonMissing } from '../../testkit/debian.js';
import { portOf } from '../../testkit/ports.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { DESKTOP, openDashboard, PHONE, startBrowser } from './browser.js';
import { findClipped, LONG_NAME, useWideContent } from './layout.js';
import { BYTES_KEY, DISPLAYED, SCRIPT_KEY, writeUnsafeKeys } from './unsafe-keys.js';

const PHONE_WIDTH = PHONE.viewport!.width;
const skip = reasonMissing('chromium') ?? false;
const pageErrors: string[] = [];
let cluster: TalusCluster;
let browser: Browser;
let url = '';

before(async () => {
  if (skip !== false) return;
  cluster = await TalusCluster.start({ args: ['--slots', '4'] });
  browser = await startBrowser();
  url = /board +(\S+)/.exec(cluster.output)?.[1] ?? '';
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

test('the first screen shows a healthy cluster and the current commands', { skip }, async () => {
  const page = await openDashboard(browser, url, pageErrors);
  await page.getByRole('heading', { name: 'Cluster is healthy' }).waitFor();
  await page.getByText('3 nodes, 4 slots').waitFor();
  await page.getByText(`version ${packageVersion()}`).first().waitFor();
  const client = await cluster.connect();
  const loadTimer = setInterval(() => void client.call('SET', 'greeting', 'hello'), 20);
  await page.getByRole('region', { name: 'Current activity' }).getByText('SET').waitFor();
  for (const name of ['Background jobs', 'Memory by account'])
    await page.getByRole('region', { name }).waitFor();
  clearInterval(loadTimer);
  client.close();
  await page.close();
});

test('no value or button is clipped on a phone', { skip }, async () => {
  for (const view of ['overview', 'slots', 'commands', 'operations']) {
    const page = await openDashboard(browser, `${url}#${view}`, pageErrors, PHONE);
    await page.locator('tbody tr').first().waitFor();
    const parts = page.locator('td, th, button');
    const clipped = await parts.evaluateAll(
      (all, width) =>
        all
          .filter((element) => element.getBoundingClientRect().right > width)
          .map((element) => element.textContent),
      PHONE_WIDTH,
    );
    assert.deepEqual(clipped, [], view);
    await page.close();
  }
});

test('keys and values are displayed as text, whatever they contain', { skip }, async () => {
  await writeUnsafeKeys(cluster.respPort(1));
  const page = await openDashboard(browser, `${url}#data`, pageErrors);
  await page.getByRole('button', { name: 'Show keys' }).click();
  const value = page.getByRole('region', { name: 'Value' });
  await page.getByRole('list', { name: 'Keys' }).getByText(SCRIPT_KEY).click();
  await value.getByText(DISPLAYED.value).waitFor();
  await page.getByRole('list', { name: 'Keys' }).getByText(BYTES_KEY).click();
  await value.getByText(DISPLAYED.bytes).waitFor();
  assert.ok((await value.innerText()).includes(DISPLAYED.lastBytes));
  await page.getByRole('list', { name: 'Keys' }).getByText('profile').click();
  await value.getByText('Zoë \\u{202e}gnp.exe').waitFor();
  assert.equal(await page.title(), 'Talus Dashboard');
  await page.close();
});

test('the Data page lists indexes as text, and runs queries', { skip }, async () => {
  const client = await cluster.connect();
  await client.call('FT.CREATE', SCRIPT_KEY, 'PREFIX', '1', 'song:', 'SCHEMA', '<b>', 'TAG', 'by', 'TAG');
  const artistOf = (number: number): string => (number === 7 ? 'Lô' : 'other');
  await Promise.all(
    Array.from({ length: 60 }, (_, n) => client.call('HSET', `song:${n}`, 'by', artistOf(n))),
  );
  client.close();
  const page = await openDashboard(browser, `${url}#data`, pageErrors);
  const runQuery = async (query: string): Promise<void> => {
    await page.getByLabel('Query').fill(query);
    await page.getByRole('button', { name: 'Run query' }).click();
  };
  await page.getByRole('button', { name: 'Show indexes' }).click();
  await runQuery('');
  const cells = await page.getByRole('region', { name: 'Indexes' }).locator('td').allInnerTexts();
  assert.deepEqual(cells, [SCRIPT_KEY, 'HASH song:*', '<b> TAG, by TAG', '60']);
  const keys = page.getByRole('list', { name: 'Keys' }).locator('code');
  await page.getByRole('button', { name: 'More results' }).click();
  await keys.nth(59).waitFor();
  assert.equal(new Set(await keys.allInnerTexts()).size, 60);
  await runQuery('@by:{Lô}');
  await page.getByText('1 matching document').waitFor();
  await keys.getByText('song:7').click();
  await page.getByRole('region', { name: 'Value' }).getByText('Lô').waitFor();
  await runQuery('@by:<i>x</i>');
  await page.getByRole('alert').getByText('by is a TAG field').waitFor();
  assert.equal(await page.title(), 'Talus Dashboard');
  await page.close();
});

test('a button asks for confirmation and then does the same as the command line', {
  skip,
}, async () => {
  const page = await openDashboard(browser, `${url}#operations`, pageErrors);
  const tables = page.getByRole('region', { name: 'Tables' });
  await tables.getByRole('button', { name: 'Create table…' }).click();
  await page.getByLabel('Name').fill('orders');
  await page.getByLabel('Slots').fill('2');
  await page.getByLabel('Replicas').selectOption('3');
  await page.getByText('talus table create orders --slots 2 --mode quorum --replicas 3').waitFor();
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  const row = tables.getByRole('row', { name: 'orders' });
  await row.getByRole('button', { name: 'Drop…' }).click();
  const drop = page.getByRole('button', { name: 'Drop orders' });
  assert.ok(await drop.isDisabled(), 'its name has to be typed first');
  await page.getByRole('button', { name: 'Close' }).click();
  await row.getByRole('button', { name: 'Drop…' }).click();
  await page.getByLabel('Type orders to confirm').fill('orders');
  await drop.click();
  await row.waitFor({ state: 'detached' });
  await page.close();
});

/** For each page, waits until its widest content is displayed. */
const SHOW_CONTENT: Readonly<Record<string, (page: Page) => Promise<void>>> = {
  Overview: (page) => page.getByRole('region', { name: 'Memory by account' }).waitFor(),
  Slots: async (page) => {
    await page.getByRole('region', { name: 'Slots of table default' }).waitFor();
    await page.getByRole('region', { name: 'Load by slot' }).locator('canvas').waitFor();
  },
  Commands: (page) => page.getByRole('region', { name: 'Slow commands' }).locator('table').waitFor(),
  Operations: (page) => page.getByRole('button', { name: 'Drop old password…' }).waitFor(),
  Data: async (page) => {
    await page.getByRole('button', { name: 'Show indexes' }).click();
    await page.getByRole('region', { name: 'Indexes' }).waitFor();
    await page.getByLabel('Key pattern').fill(LONG_NAME);
    await page.getByRole('button', { name: 'Show keys' }).click();
    await page.getByRole('list', { name: 'Keys' }).getByRole('button').press('Enter');
    await page.getByRole('region', { name: 'Value' }).locator('table').waitFor();
  },
};

test('no page clips long names and messages, at 1280 px or on a phone', { skip }, async () => {
  const client = await cluster.connect();
  await client.call('HSET', LONG_NAME, LONG_NAME, LONG_NAME.repeat(5));
  await client.call('FT.CREATE', LONG_NAME, 'PREFIX', '1', LONG_NAME, 'SCHEMA', LONG_NAME, 'TAG');
  client.close();
  const clipped: string[] = [];
  for (const screen of [DESKTOP, PHONE]) {
    const page = await openDashboard(browser, url, pageErrors, screen);
    await useWideContent(page);
    const links = page.getByRole('navigation').getByRole('link');
    await links.first().waitFor();
    assert.deepEqual(await links.allInnerTexts(), Object.keys(SHOW_CONTENT), 'every page is checked');
    for (const [name, showContent] of Object.entries(SHOW_CONTENT)) {
      await links.getByText(name).click();
      await showContent(page);
      for (const part of await findClipped(page))
        clipped.push(`${name} at ${screen.viewport!.width} px: ${part}`);
    }
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await page.close();
  }
  assert.deepEqual(clipped, []);
});

test("the Operations page shows each table's size limit and eviction policy", { skip }, async () => {
  const page = await openDashboard(browser, `${url}#operations`, pageErrors);
  const limit = page.getByRole('row', { name: 'default' }).locator('[data-name="Size limit"]');
  const client = await cluster.connect();
  await limit.getByText('none').waitFor();
  await client.call('CONFIG', 'SET', 'maxmemory', '500mb');
  await limit.getByText('500 MiB, noeviction').waitFor();
  await client.call('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  await limit.getByText('500 MiB, allkeys-lru').waitFor();
  await client.call('CONFIG', 'SET', 'maxmemory', '0');
  await limit.getByText('none').waitFor();
  client.close();
  await page.close();
});

test('the first screen shows the last backup', { skip }, async () => {
  const page = await openDashboard(browser, url, pageErrors, { ...DESKTOP, timezoneId: 'UTC' });
  const tile = page.locator('.tile', { hasText: 'Last backup' });
  await tile.getByText('none recorded').waitFor();
  const args = ['--json', '--cluster-token-file', join(cluster.dataDir, 'cluster-token')];
  const backup = await cluster.talus('backup', join(cluster.directory, 'backup'), ...args);
  assert.equal(backup.code, 0, backup.stderr);
  const time = new Date(JSON.parse(backup.stdout).time).toISOString().replace(/T(.*)\..*/, ' $1');
  await tile.getByText(/^\d+ \w+ ago$/).waitFor();
  assert.equal(await tile.locator('p').innerText(), time);
  await page.getByRole('region', { name: 'Backups' }).getByText(time).waitFor();
  const { y, height } = (await tile.boundingBox())!;
  assert.ok(y + height <= DESKTOP.viewport!.height, 'the tile is visible without scrolling');
  await page.close();
});

test("another site's page can neither read from the dashboard nor make changes", { skip }, async () => {
  const site = createServer((_request, response) => response.end('<title>elsewhere</title>')).listen(
    0,
    '127.0.0.1',
  );
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${portOf(site)}/`);
  const outcomes = await page.evaluate(async (dashboardUrl) => {
    const outcome = (request: Promise<Response>): Promise<string> =>
      request.then(
        ({ type }) => type,
        () => 'refused',
      );
    const body = JSON.stringify({ name: 'stolen' });
    return [
      await outcome(fetch(`${dashboardUrl}api/overview`)),
      await outcome(fetch(`${dashboardUrl}api/do/CreateTable`, { method: 'POST', body })),
      await outcome(fetch(`${dashboardUrl}api/do/CreateTable`, { method: 'POST', body, mode: 'no-cors' })),
    ];
  }, url);
  // The last request is sent although the page cannot read the response, so PM itself must reject it.
  assert.deepEqual(outcomes.slice(0, 2), ['refused', 'refused']);
  const overview = (await (await fetch(`${url}api/overview`)).json()) as { tables: { name: string }[] };
  assert.ok(!overview.tables.some(({ name }) => name === 'stolen'));
  await page.close();
  site.close();
});

test('no view caused a script error or a security policy violation', { skip }, () => {
  assert.deepEqual(pageErrors, []);
});
