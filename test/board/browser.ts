/**
 * A real browser on the board of a real cluster: Debian's Chromium, installed where that is allowed.
 */
import { type Browser, chromium, type Page } from 'playwright-core';
import { requireDebian } from '../../testkit/debian.js';

/** Long beyond any good run: it is there to end a broken one. */
const PATIENCE_MS = 60_000;

export type Look = NonNullable<Parameters<Browser['newPage']>[0]>;

export const DESKTOP: Look = { viewport: { width: 1280, height: 900 } };
export const PHONE: Look = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };

/** Why there is no browser; undefined: there is one. */
export function missingBrowser(): string | undefined {
  try {
    requireDebian('chromium');
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

export function startBrowser(): Promise<Browser> {
  // As root Chromium wants to be told that it runs without its sandbox.
  const args = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  return chromium.launch({ executablePath: requireDebian('chromium'), args });
}

/** What the page itself complains of goes to `troubles`: scripts that fail, and what its security policy forbids. */
export async function openBoard(
  browser: Browser,
  url: string,
  troubles: string[],
  look = DESKTOP,
): Promise<Page> {
  const page = await browser.newPage(look);
  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', (error) => troubles.push(error.message));
  page.on('console', (message) => {
    if (/Content Security Policy/.test(message.text())) troubles.push(message.text());
  });
  await page.goto(url);
  return page;
}
