/** Helpers that open the dashboard in Debian's Chromium. */
import { type Browser, chromium, type Page } from 'playwright-core';
import { requireDebian } from '../../testkit/debian.js';

/** Much longer than any successful run. It only serves to stop a broken one. */
const TIMEOUT_MS = 60_000;

export type PageOptions = NonNullable<Parameters<Browser['newPage']>[0]>;

export const DESKTOP: PageOptions = { viewport: { width: 1280, height: 900 } };
export const PHONE: PageOptions = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };

export function startBrowser(): Promise<Browser> {
  // As root, Chromium only starts with its sandbox explicitly disabled.
  const args = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  return chromium.launch({ executablePath: requireDebian('chromium'), args });
}

/** Opens the dashboard. Script errors and Content Security Policy violations are appended to `pageErrors`. */
export async function openDashboard(
  browser: Browser,
  url: string,
  pageErrors: string[],
  pageOptions = DESKTOP,
): Promise<Page> {
  const page = await browser.newPage(pageOptions);
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on('pageerror', (error) => pageErrors.push(error.message));
  page.on('console', (message) => {
    if (/Content Security Policy/.test(message.text())) pageErrors.push(message.text());
  });
  await page.goto(url);
  return page;
}
