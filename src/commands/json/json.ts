/** The commands on JSON documents. */
import type { CommandRow } from '../core/command-spec.js';
import { jsonArrayRows } from './array-commands.js';
import { documentRows } from './document-commands.js';
import { jsonReadRows } from './read-commands.js';
import { jsonScalarRows } from './scalar-commands.js';

export const jsonRows: readonly CommandRow[] = [
  ...documentRows,
  ...jsonReadRows,
  ...jsonArrayRows,
  ...jsonScalarRows,
];
