/** The HIGHLIGHT and SUMMARIZE options of FT.SEARCH. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Pipeline, withPipeline } from './client.js';

async function shown(send: Pipeline, query: string): Promise<string> {
  const [reply] = (await send(`FT.SEARCH i ${query}`)) as [[number, string, string[]]];
  assert.equal(reply[0], 1, String(reply));
  return reply[2][1]!;
}

test('HIGHLIGHT marks stems, patterns and synonyms in the fields that the query searches', () =>
  withPipeline(3, async (send) => {
    await send(
      'FT.CREATE i SCHEMA t TEXT raw AS u TEXT NOSTEM',
      "HSET a t 'Running, the Fox runs' raw 'runs run fox'",
      'FT.SYNUPDATE i g vixen fox',
    );
    for (const [query, expected] of [
      ['run RETURN 1 t HIGHLIGHT', '<b>Running</b>, the Fox <b>runs</b>'],
      ['runs VERBATIM RETURN 1 t HIGHLIGHT TAGS [ ]', 'Running, the Fox [runs]'],
      ['run RETURN 3 u AS v HIGHLIGHT TAGS [ ]', 'runs [run] fox'],
      ['runn*|th*|%fax% RETURN 1 t HIGHLIGHT TAGS [ ]', '[Running], the [Fox] runs'],
      ['vixen|-runs RETURN 1 t HIGHLIGHT TAGS [ ]', 'Running, the [Fox] runs'],
      ['@t:fox RETURN 1 u HIGHLIGHT', 'runs run fox'],
      ['fox RETURN 1 u HIGHLIGHT FIELDS 1 t', 'runs run fox'],
    ] as const)
      assert.equal(await shown(send, query), expected);
  }));

test('HIGHLIGHT marks a Japanese word as a whole, and not its characters elsewhere', () =>
  withPipeline(1, async (send) => {
    await send('FT.CREATE i SCHEMA t TEXT', 'HSET a t 都の、東京都でRedisを使う');
    const [, expected] = await send('SET expected 都の、[東京都]で[Redis]を使う', 'GET expected');
    assert.equal(await shown(send, "'東京都 redis' HIGHLIGHT TAGS [ ]"), expected);
  }));

test('SUMMARIZE prefers fragments with more terms, and otherwise returns the start of the text', () =>
  withPipeline(1, async (send) => {
    await send('FT.CREATE i SCHEMA t TEXT', `HSET a t 'one fox two ${'x '.repeat(5000)}red fox owl end.'`);
    assert.equal(await shown(send, 'fox|owl SUMMARIZE LEN 4'), 'one fox two... red fox owl end... ');
    assert.equal(
      await shown(send, 'fox|owl SUMMARIZE FRAGS 1 LEN 2 SEPARATOR / HIGHLIGHT TAGS [ ]'),
      '[fox] [owl]/',
    );
    assert.equal(await shown(send, '* SUMMARIZE FRAGS 1 LEN 3'), 'one fox two');
    assert.match(String(await send(`FT.SEARCH i x HIGHLIGHT TAGS ${'y'.repeat(200_000)} z`)), /OOM|256 MiB/);
  }));

test('only plain values of JSON documents are highlighted', () =>
  withPipeline(1, async (send) => {
    await send('FT.CREATE i ON JSON SCHEMA $.t AS t TEXT', 'JSON.SET a $ {"t":"fox"}');
    assert.equal(await shown(send, 'fox RETURN 1 t HIGHLIGHT'), '<b>fox</b>');
    assert.match(String(await send('FT.SEARCH i fox HIGHLIGHT')), /need RETURN/);
  }));
