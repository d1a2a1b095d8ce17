/** A few seeds of `transfers.ts`. */
import { test } from 'node:test';
import { checkTransfers } from './transfers.js';

for (const seed of [1, 2])
  test(`no restore has a part of a transaction (seed ${seed})`, () => checkTransfers(seed));

for (const seed of [1, 2])
  test(`no restore has a part of a two-phase commit (seed ${seed})`, () => checkTransfers(seed, true));
