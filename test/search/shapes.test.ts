/** GEOSHAPE fields. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELATIONS } from '../../src/search/shapes/relations.js';
import { parseShape } from '../../src/search/shapes/wkt.js';
import { withPipeline } from './client.js';

const ring = (from: number, to: number): string =>
  `(${from} ${from}, ${to} ${from}, ${to} ${to}, ${from} ${to})`;
const square = (from: number, to: number): string => `POLYGON(${ring(from, to)})`;
const FRAME = `POLYGON(${ring(0, 9)}, ${ring(3, 6)})`;

test('relations account for holes, notches and shared edges', () => {
  for (const [a, b, expected] of [
    ['POINT(1 1)', FRAME, 'WITHIN,INTERSECTS'],
    ['POINT(0 1)', FRAME, 'INTERSECTS'],
    ['POINT(4 4)', FRAME, 'DISJOINT'],
    ['POINT(4 4)', 'point (4 4)', 'WITHIN,CONTAINS,INTERSECTS'],
    [FRAME, FRAME, 'WITHIN,CONTAINS,INTERSECTS'],
    [square(0, 3), FRAME, 'WITHIN,INTERSECTS'],
    [square(0, 9), FRAME, 'CONTAINS,INTERSECTS'],
    [square(3, 6), FRAME, 'INTERSECTS'],
    [square(2, 7), FRAME, 'INTERSECTS'],
    [square(4, 5), FRAME, 'DISJOINT'],
    [square(0, 9), 'POLYGON((0 0, 1 0, 2 2, 3 0, 9 0, 9 9, 0 9))', 'CONTAINS,INTERSECTS'],
    [square(3, 6), 'POLYGON((0 4, 9 4, 9 5, 0 5))', 'INTERSECTS'],
  ] as const) {
    const holding = Object.entries(RELATIONS).filter(([, holds]) => holds(parseShape(a)!, parseShape(b)!));
    assert.equal(holding.map(([name]) => name).join(), expected, `${a} and ${b}`);
  }
});

test('queries follow updates, and a malformed shape keeps its document out of the index', () =>
  withPipeline(2, async (send) => {
    const within = `FT.SEARCH i '@g:[within $s]' NOCONTENT PARAMS 2 s '${FRAME}' DIALECT 3`;
    await send('FT.CREATE i SCHEMA g GEOSHAPE FLAT t TAG', "HSET a g 'POINT(1 1)'", 'HSET c g POINT(1)');
    assert.deepEqual(await send("HSET b g 'POINT(4 4)'", within), [1, [1, 'a']]);
    await send('HSET a t x', 'HDEL a g', `HSET b g '${square(1, 2)}'`);
    assert.deepEqual(await send(within, 'FT.SEARCH i * NOCONTENT'), [
      [1, 'b'],
      [2, 'a', 'b'],
    ]);
    assert.match(String(await send('FT.CREATE j SCHEMA g GEOSHAPE')), /not supported/);
  }));
