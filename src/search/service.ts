/** The entry point of the `FT.*` commands on the client's node (docs/internals/search.md). */

import { type Args, CommandError } from '../commands/core/command-spec.js';
import type { Request } from '../commands/core/command-table.js';
import type { SearchCommandName } from '../commands/search/search-commands.js';
import type { Reply } from '../resp/reply.js';
import { toLatin1 } from '../util/bytes.js';
import { aggregate, cursor, tagValues } from './aggregate/commands.js';
import { Cursors } from './aggregate/cursors.js';
import { ArgumentReader } from './arguments.js';
import { waitForBackfill } from './commands/backfill-wait.js';
import { config } from './commands/config.js';
import { alter, changeAlias, create, dropIndex, dropLegacy, list } from './commands/definitions.js';
import { deleteDocument, getDocument, getDocuments } from './commands/documents.js';
import { explain, explainAsLines } from './commands/explain.js';
import { info } from './commands/info.js';
import { profile } from './commands/profile.js';
import { DEFAULT_SETTINGS } from './commands/query-options.js';
import { type NewIndex, parseCreate } from './commands/schema.js';
import { search } from './commands/search.js';
import { spellCheck } from './commands/spelling.js';
import { changeDictionary, dumpDictionary, dumpSynonyms, updateSynonyms } from './commands/word-lists.js';
import { ConcurrencyLimiter } from './concurrency-limiter.js';
import { Coordinator, type SearchTable, type TableState } from './coordinator.js';
import { failureReply } from './failures.js';
import { coversKey } from './index/definition.js';

type Handler = (coordinator: Coordinator, input: ArgumentReader) => Promise<Reply>;

/** For each table, so that one that is unavailable does not hold up the others. */
const CONCURRENT_QUERIES_MAX = 16;
const TRANSACTION_WAIT_MS = 4000;
/** With more prefixes, every key counts as indexed, which bounds the time that a large transaction takes to plan. */
const COMPARED_PREFIXES_MAX = 1000;

/** The indexes of one table, as one client sees them. */
export interface TableSearch {
  execute(name: SearchCommandName, args: Args): Promise<Reply>;
  /** Waits for the backfill of an index, for a few seconds at most. */
  waitForBackfill(name: Buffer): Promise<void>;
  /** Returns a test for the keys that an existing index may cover, or one that the requests create. */
  indexedKeys(requests: readonly Request[]): Promise<(key: Buffer) => boolean>;
}

export class SearchService {
  private readonly tables = new Map<number, TableState>();
  private readonly cursors = new Cursors();
  private readonly settings = { ...DEFAULT_SETTINGS };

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
    'ft.explain': explain,
    'ft.explaincli': explainAsLines,
    'ft.profile': (coordinator, input) => profile(coordinator, input, this.cursors),
    'ft.spellcheck': spellCheck,
    'ft.dictadd': changeDictionary('add'),
    'ft.dictdel': changeDictionary('delete'),
    'ft.dictdump': dumpDictionary,
    'ft.synupdate': updateSynonyms,
    'ft.syndump': dumpSynonyms,
    'ft.get': getDocument,
    'ft.mget': getDocuments,
    'ft.del': deleteDocument,
    'ft.config': config,
  };

  private stateOf({ tableId, env }: SearchTable): TableState {
    if (!this.tables.has(tableId))
      this.tables.set(tableId, {
        limiter: new ConcurrencyLimiter(env, CONCURRENT_QUERIES_MAX),
        settings: this.settings,
      });
    return this.tables.get(tableId)!;
  }

  private async execute(table: SearchTable, name: SearchCommandName, args: Args): Promise<Reply> {
    const coordinator = new Coordinator(table, this.stateOf(table), args);
    try {
      return await this.handlers[name](coordinator, new ArgumentReader(args));
    } catch (error) {
      return failureReply(error, coordinator.hasEffect);
    } finally {
      coordinator.memory.release();
    }
  }

  open(table: SearchTable): TableSearch {
    const coordinator = new Coordinator(table, this.stateOf(table));
    return {
      execute: (name, args) => this.execute(table, name, args),
      waitForBackfill: (name) =>
        waitForBackfill(coordinator, toLatin1(name), TRANSACTION_WAIT_MS).finally(() =>
          coordinator.memory.release(),
        ),
      indexedKeys: async (requests) => {
        const { indexes } = await coordinator.readCatalog();
        const prefixes = [...indexes, ...requests.flatMap(indexCreatedBy)].flatMap((index) => index.prefixes);
        return (key) => prefixes.length > COMPARED_PREFIXES_MAX || coversKey({ prefixes }, toLatin1(key));
      },
    };
  }
}

function indexCreatedBy({ spec, argv }: Request): readonly NewIndex[] {
  try {
    return spec.name === 'ft.create' ? [parseCreate(new ArgumentReader(argv))] : [];
  } catch (error) {
    if (error instanceof CommandError) return [];
    throw error;
  }
}
