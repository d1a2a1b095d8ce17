/** More seeds of `transfers.ts`. */
import { test } from 'node:test';
import { checkTransfers } from './transfers.js';

for (let seed = 100; seed < 160; seed++)
  test(`no restore has a part of a transaction (seed ${seed})`, () => checkTransfers(seed));
