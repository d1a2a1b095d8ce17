/** The entry point of the `FT.*` commands on the client's node (docs/internals/search.md). */
import type { Args } from '../commands/core/command-spec.js';
import type { SearchCommandName } from '../commands/search/search-commands.js';
import type { Reply } from '../resp/reply.js';
import { aggregate, cursor, tagValues } from './aggregate/commands.js';
import { Cursors } from './aggregate/cursors.js';
import { ArgumentReader } from './arguments.js';
import { alter, changeAlias, create, dropIndex, dropLegacy, list } from './commands/definitions.js';
import { info } from './commands/info.js';
import { search } from './commands/search.js';
import { Coordinator, type SearchTable } from './coordinator.js';
import type { Catalog } from './index/catalog.js';

type Handler = (coordinator: Coordinator, input: ArgumentReader) => Promise<Reply>;

export class SearchService {
  private readonly catalogs = new Map<number, Catalog>();
  private readonly cursors = new Cursors();
  private readonly handlers: Readonly<Record<SearchCommandName, Handler>> = {
    'ft.create': create,
    'ft.alter': alter,
    'ft.dropindex': dropIndex,
    'ft.drop': dropLegacy,
    'ft._list': list,
    'ft.info': info,
    'ft.aliasadd': changeAlias('add'),
    'ft.aliasupdate': changeAlias('update'),
    'ft.aliasdel': changeAlias('delete'),
    'ft.search': search,
    'ft.aggregate': (coordinator, input) => aggregate(coordinator, input, this.cursors),
    'ft.cursor': (coordinator, input) => cursor(coordinator, input, this.cursors),
    'ft.tagvals': tagValues,
  };

  async execute(table: SearchTable, name: SearchCommandName, args: Args): Promise<Reply> {
    return this.handlers[name](new Coordinator(table, this.catalogs), new ArgumentReader(args));
  }
}
