/** Lists the search indexes of a table and runs queries for the dashboard, with the access rules of `key-browser.ts`. */
import {
  type DataNode,
  describeKeys,
  nextCursor,
  parseOffset,
  toArray,
  toBytes,
  toText,
  withTableConnection,
} from './key-browser.js';
import type { PlainReply } from './resp-client.js';
import type { DataAccess, IndexesPage, IndexSummary, SearchPage, SearchRequest } from './wire.js';

const RESULTS_PER_PAGE = 50;

export function listIndexes(node: DataNode, access: DataAccess): Promise<IndexesPage> {
  return withTableConnection(node, access, async (client) => {
    const names = toArray(await client.send('FT._LIST')).map(toText);
    const infos = await Promise.all(names.sort().map((name) => client.send('FT.INFO', toBytes(name))));
    return { indexes: infos.map(summarize) };
  });
}

function summarize(info: PlainReply): IndexSummary {
  const definition = property(info, 'index_definition');
  return {
    name: toText(property(info, 'index_name')),
    keyType: toText(property(definition, 'key_type')),
    prefixes: toArray(property(definition, 'prefixes')).map(toText),
    fields: toArray(property(info, 'attributes')).map((field) => ({
      name: toText(property(field, 'attribute')),
      type: toText(property(field, 'type')),
    })),
    documents: Number(toText(property(info, 'num_docs'))),
    indexedFraction: Number(toText(property(info, 'percent_indexed'))),
  };
}

/** Returns a value from a list of alternating names and values. */
function property(reply: PlainReply, name: string): PlainReply {
  const items = toArray(reply);
  return items.find((_, at) => at % 2 === 1 && toText(items[at - 1]!) === name) ?? null;
}

/** Returns only the keys of the matches, because a document may be too large for one reply. */
export function searchIndex(node: DataNode, request: SearchRequest): Promise<SearchPage> {
  return withTableConnection(node, request, async (client) => {
    const from = parseOffset(request.cursor);
    const [index, query] = [toBytes(request.index), toBytes(request.query)];
    const [offset, count] = [`${from}`, `${RESULTS_PER_PAGE}`];
    const reply = await client.send(
      'FT.SEARCH',
      index,
      query,
      'NOCONTENT',
      'LIMIT',
      offset,
      count,
      'DIALECT',
      '2',
    );
    const [total, ...keys] = reply as [number, ...Buffer[]];
    const cursor = nextCursor(from + RESULTS_PER_PAGE, total) || '0';
    return { keys: await describeKeys(client, keys), cursor, total };
  });
}
