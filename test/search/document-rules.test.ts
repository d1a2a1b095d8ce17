/** The options of FT.CREATE that select documents, or take their language, score or payload from a field. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Coordinator } from '../../src/search/coordinator.js';
import { toArgs } from '../../src/util/bytes.js';
import { withPipeline } from './client.js';

test('a document enters and leaves the index when the result of FILTER changes', () =>
  withPipeline(2, async (send) => {
    const keys = async (...writes: string[]) => (await send(...writes, 'FT.SEARCH i fox NOCONTENT')).at(-1);
    await send('HSET a t fox n 9', 'HSET b t fox n 1', 'HSET c t fox n many', 'HSET x t fox n 9');
    assert.deepEqual(await keys(`FT.CREATE i FILTER '@n > 5 && @__key != "x"' SCHEMA t TEXT`), [1, 'a']);
    assert.deepEqual(await keys('HSET a n 1', 'HSET b n 6'), [1, 'b']);
    assert.deepEqual(await keys('HSET a n 7', 'HDEL b n', 'HSET b n 6'), [2, 'a', 'b']);
    assert.deepEqual(await keys('FT.ALTER i SCHEMA ADD other AS n NUMERIC'), [2, 'a', 'b']);
    assert.deepEqual(await send('FT.DROPINDEX i DD', 'DBSIZE'), ['OK', 2]);
    assert.match(String(await send('FT.CREATE j FILTER @n> SCHEMA t TEXT')), /Syntax error/);
  }));

test('documents have their own language, score and payload, also after partial updates', () =>
  withPipeline(1, async (send) => {
    const last = async (...lines: string[]) => String((await send(...lines)).at(-1));
    await send(
      'FT.CREATE i LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD s PAYLOAD_FIELD p SCHEMA t TEXT n NUMERIC',
    );
    await send('HSET a t Kinder p extra', 'HSET b t Kinder l German s 0.75');
    assert.equal(await last('FT.SEARCH i kind LANGUAGE german RETURN 1 t HIGHLIGHT'), '1,b,t,<b>Kinder</b>');
    assert.equal(await last('FT.SEARCH i * INKEYS 1 a WITHPAYLOADS'), '1,a,extra,t,Kinder');
    assert.equal(await last('HSET a l german', 'HDEL b l', 'FT.SEARCH i kind NOCONTENT'), '1,a');
    const best = 'FT.SEARCH i * SCORER DOCSCORE WITHSCORES NOCONTENT LIMIT 0 1';
    for (let n = 0; n < 30; n++)
      assert.equal(await last(`HSET b ${n % 2 ? 't' : 'n'} ${n}`, best), '2,b,0.75');
    assert.equal(await last('HSET b s invalid', best), '2,a,0.5');
  }));

for (const command of ['FT.DROPINDEX i DD', 'FT.DEL i a'])
  test(`${command} keeps a document that leaves the index after it was found`, (context) =>
    withPipeline(2, async (send) => {
      await send(`FT.CREATE i FILTER '@s == "trash"' SCHEMA s TAG`, 'HSET a s trash', 'HSET b s trash');
      const { query } = Coordinator.prototype;
      context.mock.method(Coordinator.prototype, 'query').mock.mockImplementationOnce(async function (
        this: Coordinator,
        ...args
      ) {
        const result = await query.apply(this, args);
        await this.table.execute(toArgs('hset', 'a', 's', 'keep'));
        return result;
      });
      assert.deepEqual(
        await send(command, 'HGET a s', 'EXISTS b'),
        command.endsWith('DD') ? ['OK', 'keep', 0] : [0, 'keep', 1],
      );
    }));
