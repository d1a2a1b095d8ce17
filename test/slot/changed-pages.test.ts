/** Bytes that commands change in large filters and sketches: the pool changes its pages in place, which nobody else may notice. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { onTheWire } from '../conformance/replicas.js';
import { Home } from './home.js';

const words = (line: string): Buffer[] => line.split(' ').map((word) => Buffer.from(word));

/** Applies the lines as one transaction. */
async function write(home: Home, ...lines: string[]): Promise<string> {
  const bodies = [{ kind: 'atomic', commands: lines.map(words) }] as const;
  const [replies] = await home.append({
    featureLevel: FEATURE_LEVEL,
    timeMs: 1,
    seedHigh: 1,
    seedLow: 1,
    bodies,
  });
  return replies!.join('');
}

/** With a sketch in pages that no checkpoint has seen. */
async function homeWithSketch(): Promise<Home> {
  const home = new Home(seededRandom(1), undefined, onTheWire(2));
  await home.open();
  await write(home, 'cms.initbydim k 3000 3', 'cms.incrby k x 1');
  await write(home, 'cms.incrby k x 1');
  return home;
}

test('what is counted while a checkpoint is written is counted once after a crash', async () => {
  const home = await homeWithSketch();
  const round = home.checkpointer.runRound();
  await write(home, 'cms.incrby k x 1');
  await write(home, 'cms.incrby k x 1');
  await home.bag.until(round);
  assert.ok(home.durableIndex < home.appliedIndex, 'the log goes on where the checkpoint ends');
  await home.restart(true);
  assert.equal(await home.readArgv(words('cms.query k x')), '*1\r\n:4\r\n');
});

test('a copy keeps its counts when those of the original grow, and the other way round', async () => {
  const home = await homeWithSketch();
  await write(home, 'cms.incrby k x 1', 'copy k k2', 'cms.incrby k x 1');
  await write(home, 'copy k k3');
  await write(home, 'cms.incrby k x 1');
  await write(home, 'cms.incrby k3 x 10');
  const counts = await Promise.all(
    ['k', 'k2', 'k3'].map((key) => home.readArgv(words(`cms.query ${key} x`))),
  );
  assert.deepEqual(counts, ['*1\r\n:5\r\n', '*1\r\n:3\r\n', '*1\r\n:14\r\n']);
});
