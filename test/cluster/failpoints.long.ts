/**
 * Kills a node before, during and after every failpoint, on the first hit and on a later one. Runs with one
 * node and with three.
 *
 * Each failpoint gets a new cluster. Otherwise the snapshots would keep growing, and the FLUSHALL that triggers one
 * failpoint would erase the evidence of the earlier ones.
 */
import { test } from 'node:test';
import { ENGINE_FAILPOINTS, FAILPOINTS, type Failpoint, LOG_FAILPOINTS } from '../storage/failpoints.js';
import { MOMENTS } from '../storage/watched-disk.js';
import type { Trap } from './failing-node.js';
import { crashAtAll } from './failpoint-run.js';

/** A flush triggers each of these at most once per slot. */
const ONCE: ReadonlySet<Failpoint> = new Set(['state flip', 'garbage rows', 'garbage marker']);
const LATER_HIT = 3;

function trapsAt(point: Failpoint): readonly Trap[] {
  return MOMENTS.flatMap((moment) =>
    (ONCE.has(point) ? [1] : [1, LATER_HIT]).map((hits): Trap => ({ point, moment, hits })),
  );
}

for (const point of FAILPOINTS)
  test(`three nodes lose no acknowledged write, and end up equal: ${point}`, (context) =>
    crashAtAll(context, 3, trapsAt(point)));

for (const point of [...LOG_FAILPOINTS, ...ENGINE_FAILPOINTS])
  test(`a single node loses no acknowledged write: ${point}`, (context) =>
    crashAtAll(context, 1, trapsAt(point)));
