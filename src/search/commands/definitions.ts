/** The commands that change or list the indexes and aliases of a table. */

import { CommandError } from '../../commands/core/command-spec.js';
import { latin1, OK, type Reply } from '../../resp/reply.js';
import { compileIndexFilter } from '../aggregate/expression.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import { UnknownIndex } from '../failures.js';
import { type Catalog, findIndex } from '../index/catalog.js';
import type { IndexDefinition } from '../index/definition.js';
import { DEFAULT_TIMEOUT_MS } from '../messages.js';
import { waitForBackfill } from './backfill-wait.js';
import { unlinkDocument } from './documents.js';
import { type NewIndex, parseCreate, parseFields } from './schema.js';

/** Every slot keeps the catalog in memory, and rewrites it with each step of a backfill. */
const CATALOG_BYTES_MAX = 512 * 1024;
const DELETIONS_PER_BATCH = 128;
/** Clients may keep adding documents, so DD gives up after this many batches, for each that it first found. */
const DELETION_ROUNDS = { min: 100, perBatch: 10 };

export async function create(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const index = parseCreate(input);
  coordinator.checkAccess(index, 'read');
  checkFilter(index);
  await coordinator.changeCatalog((catalog) => {
    if (findIndex(catalog, index.name) !== undefined) throw new CommandError('Index already exists');
    const indexes = [...catalog.indexes, { id: catalog.nextId, ...index }];
    return checkSize({ ...catalog, nextId: catalog.nextId + 1, indexes });
  });
  await waitForBackfill(coordinator, index.name);
  return OK;
}

export async function alter(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const name = input.text('index');
  const skipsScan = input.accept('SKIPINITIALSCAN');
  if (!input.accept('SCHEMA')) throw new CommandError('ALTER must be followed by SCHEMA');
  if (!input.accept('ADD')) throw new CommandError('Unknown action passed to ALTER SCHEMA');
  const fieldsAt = input.at;
  await coordinator.changeCatalog((catalog) => {
    const index = coordinator.requireIndex(catalog, name);
    input.at = fieldsAt;
    const { length } = index.fields;
    const { partial = { scannedFields: length, completeFields: length }, ...rest } = index;
    const altered = { ...rest, fields: parseFields(input, index), ...(skipsScan && { partial }) };
    checkFilter(altered);
    return checkSize({
      ...catalog,
      indexes: catalog.indexes.map((other) => (other === index ? altered : other)),
    });
  });
  await waitForBackfill(coordinator, name);
  return OK;
}

function checkFilter({ rules }: NewIndex): void {
  if (rules?.filter !== undefined) compileIndexFilter(rules.filter);
}

export function checkSize(catalog: Catalog): Catalog {
  if (JSON.stringify(catalog).length <= CATALOG_BYTES_MAX) return catalog;
  throw new CommandError(
    'ERR the index definitions, synonyms and dictionaries of a table may take at most 512 KiB',
  );
}

export function dropIndex(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const name = input.text('index');
  const deletesDocuments = input.accept('DD');
  if (input.hasMore) throw input.unknownArgument();
  return drop(coordinator, name, deletesDocuments);
}

/** FT.DROP, which deletes the documents by default. Clients pass an empty argument in place of KEEPDOCS. */
export function dropLegacy(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const name = input.text('index');
  const keepsDocuments = input.accept('KEEPDOCS');
  input.accept('');
  if (input.hasMore) throw input.unknownArgument();
  return drop(coordinator, name, !keepsDocuments);
}

async function drop(coordinator: Coordinator, name: string, deletesDocuments: boolean): Promise<Reply> {
  if (deletesDocuments) {
    requireDroppedIndex(coordinator, await coordinator.readCatalog(), name);
    await deleteDocuments(coordinator, name);
  }
  await coordinator.changeCatalog((catalog) => {
    const { id } = requireDroppedIndex(coordinator, catalog, name);
    const aliases = catalog.aliases.filter(([, indexId]) => indexId !== id);
    return { ...catalog, indexes: catalog.indexes.filter((index) => index.id !== id), aliases };
  });
  return OK;
}

/** redis-om for Node drops an index before it creates it, and ignores the error only if it has exactly this text. */
function requireDroppedIndex(coordinator: Coordinator, catalog: Catalog, name: string): IndexDefinition {
  if (findIndex(catalog, name) === undefined) throw new UnknownIndex('Unknown Index name');
  return coordinator.requireIndex(catalog, name);
}

/** The documents are deleted first, so that an interrupted command can be repeated. */
async function deleteDocuments(coordinator: Coordinator, name: string): Promise<void> {
  for (let round = 0, roundsMax = 1; round < roundsMax; round++) {
    const { index, hits, total } = await coordinator.query(name, (definition) => {
      coordinator.checkAccess(definition, 'write');
      const text = { text: '*', filters: [], params: [], dialect: 2 };
      return {
        ...text,
        limit: DELETIONS_PER_BATCH,
        isScored: false,
        loadsAll: false,
        load: [],
        timeoutMs: DEFAULT_TIMEOUT_MS,
      };
    });
    if (round === 0)
      roundsMax = DELETION_ROUNDS.min + (DELETION_ROUNDS.perBatch * total) / DELETIONS_PER_BATCH;
    coordinator.memory.release();
    const deletions = hits.map(({ key }) => unlinkDocument(coordinator, index, key));
    // The reply to a failure depends on whether any of the others succeeds.
    await Promise.allSettled(deletions);
    const areDeleted = await Promise.all(deletions);
    if (hits.length < DELETIONS_PER_BATCH && !areDeleted.includes(false)) return;
  }
  throw new CommandError(
    'TRYAGAIN clients add documents as fast as they are deleted; the index was not dropped',
  );
}

export async function list(coordinator: Coordinator): Promise<Reply> {
  const { indexes } = await coordinator.readCatalog();
  const visible = indexes.filter((index) => coordinator.mayAccess(index, 'read'));
  return { kind: 'set', items: visible.map(({ name }) => latin1(name)) };
}

export function changeAlias(action: 'add' | 'update' | 'delete') {
  return async (coordinator: Coordinator, input: ArgumentReader): Promise<Reply> => {
    const alias = input.text('alias');
    const name = action === 'delete' ? undefined : input.text('index');
    await coordinator.changeCatalog((catalog) => {
      const aliases = catalog.aliases.filter(([other]) => other !== alias);
      const exists = aliases.length < catalog.aliases.length;
      if (exists && action === 'add') throw new CommandError('Alias already exists');
      if (!exists && action === 'delete') throw new CommandError('Alias does not exist');
      if (exists) coordinator.requireIndex(catalog, alias);
      if (name === undefined) return { ...catalog, aliases };
      if (catalog.indexes.some((index) => index.name === alias))
        throw new CommandError('Alias conflicts with an existing index name');
      const { id } = coordinator.requireIndex({ ...catalog, aliases: [] }, name);
      return checkSize({ ...catalog, aliases: [...aliases, [alias, id]] });
    });
    return OK;
  };
}
