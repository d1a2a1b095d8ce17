/**
 * Tests that the in-memory index of a replica's log stays consistent through appends, truncations, rewrites
 * and compaction.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { ReplicaLog } from '../../src/storage/binlog/binlog-index.js';

test('regionsIn returns exactly the regions of a segment', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed);
    const rng = (sides: number): number => random.u32() % sides;
    const log = new ReplicaLog(1);
    let segment = 1;
    let offset = 0;
    const nextLocation = () => {
      if (rng(20) === 0) {
        segment++;
        offset = 0;
      }
      const start = offset;
      offset += 1 + rng(200_000);
      return { segment, offset: start, endOffset: offset };
    };
    for (let step = 0; step < 200; step++) {
      const { compactedIndex, lastIndex } = log;
      const randomIndexFrom = (from: number): number => from + rng(Math.max(1, lastIndex - from + 1));
      const kind = rng(20);
      if (kind < 12) {
        const first =
          rng(10) === 0 && lastIndex > compactedIndex ? randomIndexFrom(compactedIndex + 1) : lastIndex + 1;
        log.append([{ first, last: first + rng(5), term: 1 + step }], nextLocation());
      } else if (kind < 16 && lastIndex > compactedIndex) {
        const first = randomIndexFrom(compactedIndex + 1);
        const old = log.regionOf(first)!;
        const run = { first, last: Math.min(old.last, first + rng(3)), term: old.term };
        log.applyCopied([run], nextLocation(), (region) => region.segment === old.segment);
      } else if (kind < 19) log.startAfter(randomIndexFrom(compactedIndex), 1);
      else if (rng(5) === 0) log.restartAfter(lastIndex + rng(3), 1);
      for (let each = 1; each <= segment; each++) {
        const expected = log.regions.filter((region) => region.segment === each);
        assert.deepEqual(log.regionsIn(each), expected, `seed ${seed}, step ${step}, segment ${each}`);
      }
    }
  }
});
