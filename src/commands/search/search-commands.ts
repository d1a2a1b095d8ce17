/** The specs of the `FT.*` commands. The client's node coordinates them, and `search/` implements them. */

import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand, Ordering } from '../core/command-spec.js';
import { operatorOnly } from '../core/operator-only.js';

const COMMANDS = [
  ['ft.create', -5, 'write', 'Creates an index on hashes or JSON documents.'],
  ['ft.alter', -6, 'write', 'Adds fields to an index.'],
  ['ft.dropindex', -2, 'write', 'Deletes an index, and optionally its documents.'],
  ['ft.drop', -2, 'write', 'Deletes an index and, by default, its documents.'],
  ['ft._list', 1, 'readonly', 'Returns the names of the indexes.'],
  [
    'ft.info',
    2,
    'readonly',
    'Returns the definition of an index, its size, and the progress of its backfill.',
  ],
  ['ft.aliasadd', 3, 'write', 'Adds an alias for an index.'],
  ['ft.aliasupdate', 3, 'write', 'Adds an alias, or moves it to another index.'],
  ['ft.aliasdel', 2, 'write', 'Deletes an alias.'],
  ['ft.search', -3, 'readonly', 'Returns the documents that match a query.'],
  ['ft.aggregate', -3, 'readonly', 'Groups, transforms and sorts the documents that match a query.'],
  ['ft.cursor', -4, 'readonly', 'Reads or deletes a cursor of FT.AGGREGATE.'],
  ['ft.tagvals', 3, 'readonly', 'Returns the distinct values of a TAG field.'],
  ['ft.explain', -3, 'readonly', 'Shows how a query is parsed and expanded.'],
  ['ft.explaincli', -3, 'readonly', 'Returns the lines of FT.EXPLAIN as an array.'],
  ['ft.profile', -5, 'readonly', 'Runs a query, and measures each of its clauses.'],
  ['ft.spellcheck', -3, 'readonly', 'Suggests corrections for the words of a query.'],
  ['ft.dictadd', -3, 'write', 'Adds terms to a spelling dictionary.'],
  ['ft.dictdel', -3, 'write', 'Deletes terms from a spelling dictionary.'],
  ['ft.dictdump', 2, 'readonly', 'Returns the terms of a spelling dictionary.'],
  ['ft.synupdate', -4, 'write', 'Adds terms to a synonym group.'],
  ['ft.syndump', 2, 'readonly', 'Returns the synonym groups of each term.'],
  ['ft.get', 3, 'readonly', 'Returns an indexed document.'],
  ['ft.mget', -3, 'readonly', 'Returns several indexed documents.'],
  ['ft.del', -3, 'write', 'Deletes an indexed document.'],
] as const;

export type SearchCommandName = (typeof COMMANDS)[number][0] | 'ft.config';

const tableCommands = COMMANDS.map(
  ([name, arity, access, summary]): LocalCommand => ({
    name,
    summary,
    since: '1.0.0',
    group: 'search',
    complexity: 'O(N) where N is the number of index entries that are read or written.',
    arity,
    ...flagsAndCategories(name.startsWith('ft.drop') ? ['search', 'dangerous'] : 'search', [
      access,
      'noscript',
    ]),
    ordering: (args) => orderingOf(name, access, args),
    local: (session, args) => session.search(name, args),
  }),
);

/** It affects the queries of all users, so the `@search` category does not include it. */
const config: LocalCommand = {
  name: 'ft.config',
  summary: "Reads or changes this node's defaults for queries.",
  since: '1.0.0',
  group: 'search',
  complexity: 'O(1)',
  arity: -3,
  ...flagsAndCategories([], ['admin', 'noscript']),
  ordering: () => ({}),
  local: operatorOnly((session, args) => session.search('ft.config', args)),
};

export const searchCommands: readonly LocalCommand[] = [...tableCommands, config];

/** Returns whether the command is a query that has left no cursor behind. */
export function isRepeatableQuery({ name }: LocalCommand, args: Args, hasFailed: boolean): boolean {
  if (name === 'ft.aggregate') return hasFailed || !args.some((arg) => isKeyword(arg, 'withcursor'));
  return name === 'ft.search' || name === 'ft.tagvals';
}

function orderingOf(name: SearchCommandName, access: 'readonly' | 'write', args: Args): Ordering {
  const has = (keyword: string): boolean => args.some((arg, at) => at > 1 && isKeyword(arg, keyword));
  switch (name) {
    case 'ft.create':
    case 'ft.alter':
      // With a backfill, a document ends up in the index whether it is written earlier or later.
      return has('skipinitialscan')
        ? { conflictsWith: 'writes' }
        : { conflictsWith: 'flushes', observes: 'writes' };
    case 'ft.dropindex':
      return { conflictsWith: has('dd') ? 'all' : 'flushes' };
    case 'ft.drop':
      return { conflictsWith: has('keepdocs') ? 'flushes' : 'all' };
    case 'ft.del':
      return { conflictsWith: 'all' };
    case 'ft.profile':
    case 'ft.spellcheck':
    case 'ft.get':
    case 'ft.mget':
    case 'ft.search':
    case 'ft.aggregate':
    case 'ft.tagvals':
    case 'ft.info':
      return { conflictsWith: 'writes', isReadOnly: true };
    case 'ft.cursor':
      return { conflictsWith: 'flushes' };
    default:
      return { conflictsWith: 'flushes', isReadOnly: access === 'readonly' };
  }
}
