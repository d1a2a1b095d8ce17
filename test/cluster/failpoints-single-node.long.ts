/**
 * Kills a single-node cluster with SIGKILL once at each failpoint while clients write. The snapshot
 * failpoints need three nodes and more time, so they are in failpoints.long.ts with the full matrix.
 */
import { test } from 'node:test';
import { ENGINE_FAILPOINTS, LOG_FAILPOINTS } from '../storage/failpoints.js';
import { MOMENTS } from '../storage/watched-disk.js';
import type { Trap } from './failing-node.js';
import { crashAtAll } from './failpoint-run.js';

const once = (points: readonly Trap['point'][]): readonly Trap[] =>
  points.map((point, i) => ({ point, moment: MOMENTS[i % MOMENTS.length]!, hits: 1 }));

test('a single node loses no acknowledged write when it is killed once at each failpoint', (context) =>
  crashAtAll(context, 1, once([...LOG_FAILPOINTS, ...ENGINE_FAILPOINTS])));
