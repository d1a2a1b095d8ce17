/** Autocomplete dictionaries. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withPipeline } from './client.js';
import { withSearchCluster } from './scenario.js';

test('suggestions are ranked by score and length, ignore case, and allow one typo', () =>
  withPipeline(2, async (send) => {
    await send(
      'FT.SUGADD s Hello 2 PAYLOAD p',
      'FT.SUGADD s help 3',
      'FT.SUGADD s hel 1',
      'FT.SUGADD s world 9',
    );
    assert.deepEqual(await send('FT.SUGGET s HEL', 'FT.SUGADD s Hello 2 INCR'), [
      ['hel', 'help', 'Hello'],
      4,
    ]);
    assert.deepEqual(await send('FT.SUGGET s he MAX 2 WITHPAYLOADS'), [['Hello', 'p', 'help', null]]);
    for (const typo of ['xorl', 'wrl', 'woorl', 'orld', 'worlds'])
      assert.deepEqual(await send(`FT.SUGGET s ${typo}`, `FT.SUGGET s ${typo} FUZZY`), [[], ['world']], typo);
    assert.deepEqual(await send('FT.SUGGET s xxrl FUZZY', 'FT.SUGGET none a FUZZY'), [[], []]);
  }));

test('a dictionary is a key that can be dumped, and that disappears with its last suggestion', () =>
  withPipeline(1, async (send) => {
    await send(
      'FT.SUGADD s word 2 PAYLOAD p',
      'SET text 1',
      `EVAL 'redis.call("restore", "t", 0, redis.call("dump", "s"))' 2 s t`,
    );
    assert.equal(String(await send('FT.SUGGET t w WITHSCORES WITHPAYLOADS')), 'word,1,p');
    assert.deepEqual(await send('TYPE s', 'FT.SUGDEL s Word', 'FT.SUGDEL s word', 'EXISTS s'), [
      'trietype0',
      0,
      1,
      0,
    ]);
    assert.match(String(await send('FT.SUGLEN text')), /WRONGTYPE/);
  }));

test('a fuzzy lookup ends for text that is not UTF-8', () =>
  withSearchCluster(1, 0, { machines: 1, replicas: 1 }, async (workload) => {
    const texts = ['\xff', '\xff\xff', '\xe9t\xe9', 'a\xff', '\xf0\x9f'];
    await workload.run(...texts.map((text) => ['FT.SUGADD', 's', text, '1']));
    for (const text of texts) {
      const [found] = await workload.run(['FT.SUGGET', 's', text, 'FUZZY']);
      assert.ok((found as string[]).includes(text), text);
    }
  }));
