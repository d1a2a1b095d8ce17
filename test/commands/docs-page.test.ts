/** Checks that docs/reference/commands.md matches the command table. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { pagePath, renderPage } from './docs-page.js';

test('docs/reference/commands.md is up to date (regenerate it with node dist/test/commands/docs-page.js --write)', () => {
  assert.equal(readFileSync(pagePath(), 'utf8'), renderPage());
});
