/** Checks that every command with keys is linear on an empty buffer pool. `cold.long.ts` has the other modes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, lookupCommand } from '../../src/commands/core/command-table.js';
import { COLD_KINDS, expand } from './cold-cases.js';
import { findColdGrowth } from './cold-growth.js';
import { ColdStore, entryOf } from './cold-store.js';

const EXEMPT: readonly (readonly [names: RegExp, reason: string])[] = [
  [/^s(publish|subscribe|unsubscribe)$/, 'their keys are channels'],
  [/^restore/, 'called from scripts, because it needs binary input'],
  [/^move$/, 'needs a second database, and reads the value as COPY does'],
  [/^(watch|object.(freq|idletime))$/, 'they read the record and state that is not replicated'],
];

test('every command with keys has a case', () => {
  const commands = COLD_KINDS.flatMap(({ calls }) => calls.flatMap((line) => expand(line, 2)));
  const called = new Set(commands.map((argv) => lookupCommand(argv)?.name));
  const missing = commandTable
    .flatMap((spec) => spec.subcommands ?? [spec])
    .filter(({ name, keys }) => keys !== undefined && !called.has(name))
    .filter(({ name }) => !EXEMPT.some(([names]) => names.test(name)));
  assert.deepEqual(
    missing.map(({ name }) => name),
    [],
  );
});

test('every command is linear on a key that is not cached and exceeds the pool', async () => {
  assert.deepEqual(await findColdGrowth(80, { reads: 'inline' }), []);
});

test('a small cross-slot transaction fetches only its own pages', async (t) => {
  const store = await ColdStore.create(expand('hset K <e$ $>', 20_000));
  t.after(() => store.close());
  const script = `eval "local at=1 for i=1,30 do at=redis.call('hget',KEYS[1],'e'..at)+1 end" 1 K`;
  for (const line of ['multi ; <hincrby K e$ 1 ;> exec', script]) {
    const slot = await store.open({ poolBytes: 4096 });
    await slot.coordinate(expand(line, 30));
    assert.ok(slot.shared.stats.pagesLoaded < 45, `${line}: ${slot.shared.stats.pagesLoaded} pages`);
  }
});

test('inline reads from a slow disk end before the announced stall does', async (t) => {
  const store = await ColdStore.create(expand('hset K <e$ $>', 20_000));
  t.after(() => store.close());
  const { engine, env } = store.workspace;
  let [nowMs, iterationStartMs, announcedMs, longestMs, excessMs] = [0, 0, 0, 0, 0];
  const getNow = engine.getNow.bind(engine);
  engine.getNow = (key) => {
    nowMs += 10;
    longestMs = Math.max(longestMs, nowMs - iterationStartMs);
    excessMs = Math.max(excessMs, nowMs - iterationStartMs - announcedMs);
    return getNow(key);
  };
  const defer = (run: () => void): void =>
    env.defer(() => {
      iterationStartMs = nowMs;
      run();
    });
  const clock = { defer, monotonicMs: () => nowMs, loopIterationMs: () => nowMs - iterationStartMs };
  const slot = await store.open({ poolBytes: 4096, inlineReadMicros: 60 }, { ...env, ...clock });
  slot.announceStall = (forMs) => {
    announcedMs = forMs;
  };
  await slot.apply(entryOf(expand('multi ; <hget K e$ ;> exec', 5000)));
  assert.ok(nowMs > 2000 && longestMs > 100, 'the transaction must read inline for a long time');
  assert.ok(longestMs < 500 && excessMs <= 60, `stalled for ${longestMs} ms, ${excessMs} ms unannounced`);
});
