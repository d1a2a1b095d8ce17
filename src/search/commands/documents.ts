/** FT.GET, FT.MGET and FT.DEL. Redis has deprecated them, but client libraries still send them. */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, integer, latin1, NULL, type Reply } from '../../resp/reply.js';
import { fromLatin1, toArgs } from '../../util/bytes.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator, MergedResult } from '../coordinator.js';
import { SlotError } from '../failures.js';
import { type IndexDefinition, inSchemaOrder } from '../index/definition.js';
import { loadedBytes } from '../query/loading.js';
import { defaultQueryOptions } from './query-options.js';

const DELETION_ATTEMPTS_MAX = 20;

function find(
  coordinator: Coordinator,
  name: string,
  inKeys: readonly string[],
  access: 'read' | 'write',
): Promise<MergedResult> {
  const options = defaultQueryOptions('*', coordinator.settings);
  return coordinator.inTurn(options, () =>
    coordinator.query(name, (index) => {
      coordinator.checkAccess(index, access);
      return {
        ...options,
        inKeys,
        limit: inKeys.length,
        isScored: false,
        loadsAll: access === 'read',
        load: [],
      };
    }),
  );
}

async function readDocuments(coordinator: Coordinator, input: ArgumentReader): Promise<readonly Reply[]> {
  const [name, keys] = [input.text('index'), input.rest()];
  const { index, hits } = await find(coordinator, name, keys, 'read');
  const byKey = new Map(hits.map((hit) => [hit.key, hit]));
  return keys.map((key) => {
    const hit = byKey.get(key);
    if (hit === undefined) return NULL;
    // A key may be repeated, so the reply can be larger than the hits.
    coordinator.memory.grow(loadedBytes(hit));
    return array(inSchemaOrder(index, hit.content).flat().map(latin1));
  });
}

export async function getDocument(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  return (await readDocuments(coordinator, input))[0]!;
}

export async function getDocuments(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  return array(await readDocuments(coordinator, input));
}

/** As in Redis, the key is deleted with or without DD. */
export async function deleteDocument(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const [name, key] = [input.text('index'), input.text('document')];
  input.accept('DD');
  if (input.hasMore) throw input.unknownArgument();
  for (let attempt = 0; attempt < DELETION_ATTEMPTS_MAX; attempt++) {
    const { index, hits } = await find(coordinator, name, [key], 'write');
    if (hits.length === 0 || (await unlinkDocument(coordinator, index, key))) return integer(hits.length);
  }
  throw new CommandError('TRYAGAIN the document is being changed');
}

/** Returns false if the key was not deleted. A write since the query that found it may have taken it out of a filtered index. */
export async function unlinkDocument(
  coordinator: Coordinator,
  { id, rules }: IndexDefinition,
  key: string,
): Promise<boolean> {
  const { table } = coordinator;
  const reply = await (rules?.filter === undefined
    ? table.execute(toArgs('unlink', fromLatin1(key)))
    : table.unlinkIndexed(id, fromLatin1(key)));
  const isDeleted = reply.kind === 'integer' && reply.value === 1;
  coordinator.hasEffect ||= reply.kind === 'error' ? reply.why === 'uncertain' : isDeleted;
  if (reply.kind === 'error') throw new SlotError(reply);
  return isDeleted;
}
