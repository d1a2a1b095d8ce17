/**
 * Kills a node before, during and after every failpoint, on the first hit and on a later one. Runs with one
 * node and with three.
 */
import { test } from 'node:test';
import { ENGINE_FAILPOINTS, FAILPOINTS, type Failpoint, LOG_FAILPOINTS } from '../storage/failpoints.js';
import { MOMENTS } from '../storage/watched-disk.js';
import type { Trap } from './failing-node.js';
import { crashAtAll } from './failpoint-run.js';

/** A flush triggers each of these at most once per slot. */
const ONCE: ReadonlySet<Failpoint> = new Set(['state flip', 'garbage rows', 'garbage marker']);
const LATER_HIT = 3;

function trapMatrix(points: readonly Failpoint[]): readonly Trap[] {
  return points.flatMap((point) =>
    MOMENTS.flatMap((moment) =>
      (ONCE.has(point) ? [1] : [1, LATER_HIT]).map((hits): Trap => ({ point, moment, hits })),
    ),
  );
}

test('a single node loses no acknowledged write at any failpoint', (context) =>
  crashAtAll(context, 1, trapMatrix([...LOG_FAILPOINTS, ...ENGINE_FAILPOINTS])));

test('a three-node cluster loses no acknowledged write at any failpoint, and all replicas end up equal', (context) =>
  crashAtAll(context, 3, trapMatrix(FAILPOINTS)));
