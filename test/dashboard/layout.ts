/**
 * Finds clipped content in the dashboard. A local cluster has short names and no zones, certificates or problems, so it
 * fits any layout. Its views are therefore widened on their way to the browser.
 */
import type { Page } from 'playwright-core';
import type { CommandsView, NodeRow, Overview, SlotsView } from '../../src/pm/dashboard/wire.js';

/** Has no space or hyphen at which a line could break. */
export const LONG_NAME = 'production_checkout_recommendations_europe_west_primary_storage';
const LONG_MESSAGE = 'a reason that is followed by a remedy; '.repeat(4);
const ADDRESS = '[2001:db8:85a3:8d31:1319:8a2e:3707:7348]:16379';

/** Describes each element whose content is wider than itself, whether the rest is hidden, scrolls or spills out. */
export function findClipped(page: Page): Promise<string[]> {
  // Form controls scroll their own text, and uPlot positions its cursor outside the plot.
  return page.locator('html, body *:not(input, select, .u-wrap *)').evaluateAll((elements) =>
    elements
      .filter(({ clientWidth, scrollWidth }) => clientWidth > 0 && scrollWidth > clientWidth + 1)
      .map((element) => {
        const section = element.closest('section')?.ariaLabel ?? 'the page';
        return `${element.localName} in ${section} overflows by ${element.scrollWidth - element.clientWidth} px`;
      }),
  );
}

/** Reloads the page with long names, messages and numbers in its views. */
export async function useWideContent(page: Page): Promise<void> {
  await rewriteView(page, 'overview', widenOverview);
  await rewriteView<SlotsView>(page, 'slots', (view) => ({
    ...view,
    slots: view.slots.map((slot) => ({ ...slot, keys: 1e9, full: LONG_MESSAGE })),
    hotKeys: [{ nodeId: 1, key: LONG_NAME, perMille: 500 }],
  }));
  await rewriteView<CommandsView>(page, 'commands', (view) => ({
    ...view,
    slow: [
      { nodeId: 1, atMs: 0, micros: 1e5, words: ['GET', LONG_NAME], address: ADDRESS, clientName: LONG_NAME },
    ],
  }));
  await page.reload();
}

async function rewriteView<View>(page: Page, name: string, rewrite: (view: View) => View): Promise<void> {
  await page.route(`**/api/${name}*`, async (route) => {
    const response = await route.fetch();
    await route.fulfill({ json: rewrite(await response.json()) });
  });
}

function widenOverview(view: Overview): Overview {
  const commands = ['zrangebyscore', 'hincrbyfloat', 'xreadgroup', 'ft.aggregate', 'evalsha', 'hgetall'];
  return {
    ...view,
    risks: [{ kind: 'disk-low', text: `${LONG_NAME}: ${LONG_MESSAGE}` }],
    backup: { throughMs: view.atMs, ageMs: 119 * 60_000, intervalMs: 60_000, gaps: [] },
    now: { ...view.now, commands: commands.map((name) => ({ name, perSecond: 9999 })) },
    nodes: view.nodes.map(widenNode),
    tables: [
      ...view.tables,
      {
        ...view.tables[0]!,
        name: LONG_NAME,
        keys: 1e10,
        passwords: 2,
        sizeLimitBytes: 1e12,
        evictionPolicy: 'volatile-random',
      },
    ],
    operations: [
      {
        id: 1,
        kind: 'drain',
        state: 'running',
        text: `drain ${LONG_NAME}`,
        copies: 1000,
        copiesLeft: 500,
        startedAtMs: view.atMs - 600_000,
        endedAtMs: 0,
      },
    ],
  };
}

function widenNode(node: NodeRow): NodeRow {
  return {
    ...node,
    name: `${LONG_NAME}${node.nodeId}`,
    address: ADDRESS,
    zone: `europe-west4-${node.nodeId}`,
    machine: LONG_NAME,
    certificateEndsMs: Date.UTC(2040, 0),
    state: node.nodeId === 1 ? 'disconnected' : 'up',
    ...(node.now && {
      now: {
        ...node.now,
        busy: 1000,
        diskFreeBytes: 1000 * 2 ** 20,
        diskBytes: 2 ** 40,
        waitsFor: LONG_MESSAGE,
        jobs: [{ kind: 'backfill', count: 1, subject: LONG_NAME, done: 1, total: 2, debt: 1 }],
      },
    }),
  };
}
