/** Stemming in languages other than English, and text without spaces. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8 } from '../../src/search/arguments.js';
import { words } from './client.js';
import { withSearchCluster } from './scenario.js';
import type { SearchWorkload } from './workload.js';

const ONE_NODE = { machines: 1, replicas: 1 };
/** Two forms of one word. */
const FORMS = {
  dutch: ['boeken', 'boek'],
  finnish: ['talossa', 'talosta'],
  french: ['chevaux', 'cheval'],
  german: ['Häuser', 'Hauses'],
  italian: ['parlando', 'parlare'],
  portuguese: ['falando', 'falaram'],
  russian: ['Книгами', 'книги'],
  spanish: ['canciones', 'canción'],
  swedish: ['flickorna', 'flickor'],
  turkish: ['kitaplar', 'kitaplardan'],
};

function send(workload: SearchWorkload, ...lines: string[]): Promise<unknown[]> {
  return workload.run(...lines.map((line) => words(line).map(fromUtf8)));
}

test("a word finds its other forms in the index's language, unless the query is verbatim", () =>
  withSearchCluster(1, 0, ONE_NODE, async (workload) => {
    for (const [language, [stored, sought]] of Object.entries(FORMS)) {
      const search = `FT.SEARCH ${language} ${sought} NOCONTENT`;
      const replies = await send(
        workload,
        `FT.CREATE ${language} PREFIX 1 ${language} LANGUAGE ${language} SCHEMA t TEXT`,
        `HSET ${language} t ${stored}`,
        search,
        `${search} VERBATIM`,
      );
      assert.deepEqual(replies, ['OK', 1, [1, language], [0]]);
    }
  }));

test('Chinese and Japanese words are found inside sentences', () =>
  withSearchCluster(1, 0, ONE_NODE, async (workload) => {
    await send(
      workload,
      'FT.CREATE i SCHEMA t TEXT',
      'HSET a t 我们使用Talus数据库。北京很大',
      'HSET b t 数据，据库',
      'HSET c t 東京でコーヒーを飲みます',
    );
    for (const [query, expected] of [
      ['数据库', 'a'],
      ['数据', 'ab'],
      ['京', 'ac'],
      ['talus', 'a'],
      ['Talus数据', 'a'],
      ['北京 使用', 'a'],
      ['数据 -北京', 'b'],
      ['"数据库"', 'a'],
      ['据数', ''],
      ['%大%', ''],
      ['%%大阪%%', ''],
      ['%東京でコーヒーを飲みまし%', 'c'],
      ['库北', ''],
      ['コーヒー', 'c'],
      ['@t:飲みます', 'c'],
      ['東京|北京', 'ac'],
    ] as const) {
      const [[total, ...keys]] = (await send(workload, `FT.SEARCH i '${query}' NOCONTENT`)) as [unknown[]];
      assert.deepEqual([query, total, keys.sort()], [query, expected.length, [...expected]]);
    }
    assert.deepEqual(
      await send(workload, 'FT.SEARCH i %東京でコーヒーを飲みまし% HIGHLIGHT', 'FT.SPELLCHECK i 大阪'),
      [[1, 'c', ['t', fromUtf8('<b>東京でコーヒーを飲みます</b>')]], []],
    );
  }));
