/**
 * The board in a browser, on a small cluster as a user starts it: what it says at first sight, keys as text whatever they hold, and a change that
 * is asked for twice.
 */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { after, before, test } from 'node:test';
import type { Browser } from 'playwright-core';
import { packageVersion } from '../../src/rpc/grpc/package-root.js';
import { portOf } from '../../testkit/ports.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { missingBrowser, openBoard, PHONE, startBrowser } from './browser.js';
import { BYTES_KEY, SCRIPT_KEY, SHOWN, writeStrangeKeys } from './strange-keys.js';

const PHONE_WIDTH = PHONE.viewport!.width;
const skip = missingBrowser() ?? false;
const troubles: string[] = [];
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

test('the first screen says that all is well, and what clients ask for', { skip }, async () => {
  const page = await openBoard(browser, url, troubles);
  await page.getByRole('heading', { name: 'Cluster is healthy' }).waitFor();
  await page.getByText('3 nodes, 4 slots').waitFor();
  await page.getByText(`version ${packageVersion()}`).first().waitFor();
  const client = await cluster.connect();
  const asking = setInterval(() => void client.call('SET', 'greeting', 'hello'), 20);
  await page.getByRole('region', { name: 'Current activity' }).getByText('SET').waitFor();
  clearInterval(asking);
  client.close();
  await page.close();
});

test('on a phone no figure and no button is cut off', { skip }, async () => {
  for (const view of ['overview', 'slots', 'commands', 'operations']) {
    const page = await openBoard(browser, `${url}#${view}`, troubles, PHONE);
    await page.locator('tbody tr').first().waitFor();
    const parts = page.locator('td, th, button');
    const cutOff = await parts.evaluateAll(
      (all, width) =>
        all.filter((one) => one.getBoundingClientRect().right > width).map((one) => one.textContent),
      PHONE_WIDTH,
    );
    assert.deepEqual(cutOff, [], view);
    await page.close();
  }
});

test('keys and values are text, whatever they hold', { skip }, async () => {
  await writeStrangeKeys(cluster.respPort(1));
  const page = await openBoard(browser, `${url}#data`, troubles);
  await page.getByRole('button', { name: 'Show keys' }).click();
  const value = page.getByRole('region', { name: 'Value' });
  await page.getByRole('list', { name: 'Keys' }).getByText(SCRIPT_KEY).click();
  await value.getByText(SHOWN.value).waitFor();
  await page.getByRole('list', { name: 'Keys' }).getByText(BYTES_KEY).click();
  await value.getByText(SHOWN.bytes).waitFor();
  assert.ok((await value.innerText()).includes(SHOWN.lastBytes));
  await page.getByRole('list', { name: 'Keys' }).getByText('profile').click();
  await value.getByText('Zoë \\u{202e}gnp.exe').waitFor();
  assert.equal(await page.title(), 'Talus Dashboard');
  await page.close();
});

test('a button asks before it does anything, and then does what the command line would', {
  skip,
}, async () => {
  const page = await openBoard(browser, `${url}#operations`, troubles);
  const tables = page.getByRole('region', { name: 'Tables' });
  await tables.getByRole('button', { name: 'Create table…' }).click();
  await page.getByLabel('Name').fill('orders');
  await page.getByLabel('Slots').fill('2');
  await page.getByText('talus table create orders --slots 2').waitFor();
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

test("another site's page can neither read the board nor press its buttons", { skip }, async () => {
  const site = createServer((_request, response) => response.end('<title>elsewhere</title>')).listen(
    0,
    '127.0.0.1',
  );
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${portOf(site)}/`);
  const outcomes = await page.evaluate(async (board) => {
    const outcome = (request: Promise<Response>): Promise<string> =>
      request.then(
        ({ type }) => type,
        () => 'refused',
      );
    const body = JSON.stringify({ name: 'stolen' });
    return [
      await outcome(fetch(`${board}api/overview`)),
      await outcome(fetch(`${board}api/do/CreateTable`, { method: 'POST', body })),
      await outcome(fetch(`${board}api/do/CreateTable`, { method: 'POST', body, mode: 'no-cors' })),
    ];
  }, url);
  // The last is sent without the page hearing of it: so it is PM that has to refuse.
  assert.deepEqual(outcomes.slice(0, 2), ['refused', 'refused']);
  const overview = (await (await fetch(`${url}api/overview`)).json()) as { tables: { name: string }[] };
  assert.ok(!overview.tables.some(({ name }) => name === 'stolen'));
  await page.close();
  site.close();
});

test('no view has broken a script, or its own security policy', { skip }, () => {
  assert.deepEqual(troubles, []);
});
