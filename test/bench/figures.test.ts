/** Checks how figures are published, and that the published ones belong to this version. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { BLOCKS, CHART, PAGE, publish } from '../../bench/figures/publish.js';
import { SECTIONS } from '../../bench/figures/sections.js';
import { packageRoot, packageVersion } from '../../src/rpc/grpc/package-root.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const block = (name: string, text = 'old') => `<!-- figures: ${name} -->\n${text}\n<!-- end -->\n`;
const read = (root: string, file: string) => readFileSync(join(root, file), 'utf8');
const RESULT = {
  name: 'a',
  command: 'a --fast',
  group: 'Group',
  tables: ['source\n\n- Costs $1.\n\n| x |\n| 1 |\n', '- Costs $1.\n\n| y |\n'],
  headlines: [
    { workload: 'GET <key>', peer: 'Redis', talusRate: 12_345, peerRate: 24_690, isPeerLimited: true },
  ],
};

function createPages(context: TestContext, readme: string) {
  const root = temporaryDirectory(context);
  for (const file of [PAGE, CHART]) mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, PAGE), `${block('setup')}Prose.\n${block('a')}`);
  writeFileSync(join(root, 'README.md'), readme);
  return root;
}

test('one set of results fills the page, the README and the chart', (context) => {
  const root = createPages(context, block('headlines') + block('setup'));
  publish(root, 'Setup.', [RESULT]);
  assert.equal(
    read(root, PAGE),
    `${block('setup', 'Setup.')}Prose.\n${block('a', '`npm run bench -- a --fast`\n\nCosts $1.\n\n| x |\n| 1 |\n\n| y |')}`,
  );
  assert.ok(read(root, 'README.md').includes('| GET <key> | 12,300 | Redis | 24,700 | ≤ 0.50x |'));
  assert.match(read(root, CHART), /GET &lt;key&gt;.*0\.50x/);
});

test('nothing is published if a block would keep an old result', (context) => {
  const root = createPages(context, block('headlines') + block('setup') + block('gone'));
  const before = read(root, PAGE);
  assert.throws(() => publish(root, 'Setup.', [RESULT]), /README.md has the blocks \[gone,/);
  assert.equal(read(root, PAGE), before);
});

test('the published figures are of this version and these commands (npm run bench -- figures)', () => {
  const blocksOf = (file: string) =>
    Object.fromEntries(
      [...read(packageRoot(), file).matchAll(BLOCKS)].map(([, name, text]) => [name!, text!]),
    );
  const { setup, ...sections } = blocksOf(PAGE);
  assert.ok(setup!.startsWith(`Talus ${packageVersion()} `), setup);
  assert.equal(blocksOf('README.md').setup, setup);
  assert.deepEqual(
    Object.values(sections).map((text) => text.split('`')[1]),
    Object.values(SECTIONS).map(({ command }) => `npm run bench -- ${command}`),
  );
});

test('no table of figures is maintained by hand', () => {
  for (const file of [PAGE, 'README.md', 'bench/README.md'])
    assert.doesNotMatch(read(packageRoot(), file).replace(BLOCKS, ''), /\| [\d.,]+(x| ms)? \|/, file);
});
