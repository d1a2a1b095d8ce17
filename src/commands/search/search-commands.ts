/** The specs of the `FT.*` commands. The client's node coordinates them, and `search/` implements them. */
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand, Ordering } from '../core/command-spec.js';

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
] as const;

export type SearchCommandName = (typeof COMMANDS)[number][0];

export const searchCommands = COMMANDS.map(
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
    ordering: (args) => orderingOf(name, args),
    local: (session, args) => session.search(name, args),
  }),
);

/** Returns whether the command is a query that has left no cursor behind. */
export function isRepeatableQuery({ name }: LocalCommand, args: Args, hasFailed: boolean): boolean {
  if (name === 'ft.aggregate') return hasFailed || !args.some((arg) => isKeyword(arg, 'withcursor'));
  return name === 'ft.search' || name === 'ft.tagvals';
}

function orderingOf(name: SearchCommandName, args: Args): Ordering {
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
    case 'ft.search':
    case 'ft.aggregate':
    case 'ft.tagvals':
    case 'ft.info':
      return { conflictsWith: 'writes', isReadOnly: true };
    default:
      return { conflictsWith: 'flushes', isReadOnly: name === 'ft._list' };
  }
}
