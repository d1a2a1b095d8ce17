/**
 * The dashboard's key browser: lists keys and reads values by sending read-only commands to a node's
 * standalone port, the client port on which the whole cluster looks like a single Redis server.
 *
 * Each request carries the password that the user entered. The password is passed on to the node and never
 * stored, so a user sees exactly what any client with that password could see. Keys, collection elements and
 * string contents are all read in pages of limited size.
 */
import { DATA_TYPES } from '../../util/data-types.js';
import { pushAll } from '../../util/lists.js';
import { type DataNode, type PlainReply, RespClient, RespError } from './resp-client.js';
import type { DataAccess, KeysPage, KeysRequest, ValuePage, ValueRequest } from './wire.js';

export type { DataNode };

/**
 * A page of keys ends once it has this many keys, or after `SCANS_MAX` calls of `SCAN`, because a pattern may
 * match very few keys.
 */
const KEYS_MIN = 50;
const SCANS_MAX = 20;
const SCAN_COUNT = '500';
const ELEMENTS_PER_PAGE = 100;
const STRING_BYTES_PER_PAGE = 4096;
const SMALL_DOCUMENT_BYTES_MAX = 1024 * 1024;

export function listKeys(node: DataNode, request: KeysRequest): Promise<KeysPage> {
  const { pattern, type } = request;
  const filter = [
    ...(pattern === '' ? [] : ['MATCH', toBytes(pattern)]),
    ...(type === '' ? [] : ['TYPE', type]),
  ];
  return withTableConnection(node, request, async (client) => {
    const found: Buffer[] = [];
    let cursor = request.cursor;
    for (let scans = 0; scans < SCANS_MAX && found.length < KEYS_MIN; scans++) {
      const [next, keys] = (await client.send('SCAN', cursor, ...filter, 'COUNT', SCAN_COUNT)) as [
        Buffer,
        Buffer[],
      ];
      pushAll(found, keys);
      cursor = next.toString();
      if (cursor === '0') break;
    }
    return { keys: await describeKeys(client, found), cursor };
  });
}

/** Omits the keys that have been deleted or have expired since they were found. */
export async function describeKeys(client: RespClient, found: readonly Buffer[]): Promise<KeysPage['keys']> {
  const keys = await Promise.all(
    found.map(async (key) => {
      const [keyType, ttlMs] = await Promise.all([client.send('TYPE', key), client.send('PTTL', key)]);
      return { key: toText(key), type: String(keyType), ttlMs: Number(ttlMs) };
    }),
  );
  return keys.filter((key) => key.type !== 'none');
}

export function readValue(node: DataNode, request: ValueRequest): Promise<ValuePage> {
  const key = toBytes(request.key);
  return withTableConnection(node, request, async (client) => {
    const type = String(await client.send('TYPE', key));
    const ttlMs = Number(await client.send('PTTL', key));
    if (type === 'none') throw new RespError('the key no longer exists');
    const { lengthCommand, infoCommand } = DATA_TYPES.get(type) ?? {};
    let size = lengthCommand === undefined ? 0 : Number(await client.send(lengthCommand, key));
    const read = READERS[type];
    if (read !== undefined) return { type, ttlMs, ...(await read(client, key, request.cursor, size)) };
    if (infoCommand === undefined) return { type, ttlMs, size, rows: [], cursor: '' };
    size = Number(await client.send('MEMORY', 'USAGE', key));
    return { type, ttlMs, size, rows: toPairs(await client.send(infoCommand, key)), cursor: '' };
  });
}

type ValueRows = Pick<ValuePage, 'size' | 'rows' | 'cursor'>;
type Reader = (client: RespClient, key: Buffer, cursor: string, size: number) => Promise<ValueRows>;

/**
 * The function that reads one page of a value, keyed by the reply to `TYPE`. A page consists of the rows of
 * the table that the browser displays.
 */
const READERS: Readonly<Record<string, Reader>> = {
  string: async (client, key, cursor) => {
    const from = parseOffset(cursor);
    const size = Number(await client.send('STRLEN', key));
    const chunk = await client.send('GETRANGE', key, `${from}`, `${from + STRING_BYTES_PER_PAGE - 1}`);
    return { size, rows: [[toText(chunk)]], cursor: nextCursor(from + STRING_BYTES_PER_PAGE, size) };
  },
  list: async (client, key, cursor, size) => {
    const from = parseOffset(cursor);
    const items = await client.send('LRANGE', key, `${from}`, `${from + ELEMENTS_PER_PAGE - 1}`);
    const rows = toArray(items).map((item, at) => [`${from + at}`, toText(item)]);
    return { size, rows, cursor: nextCursor(from + ELEMENTS_PER_PAGE, size) };
  },
  zset: async (client, key, cursor, size) => {
    const from = parseOffset(cursor);
    const items = await client.send(
      'ZRANGE',
      key,
      `${from}`,
      `${from + ELEMENTS_PER_PAGE - 1}`,
      'WITHSCORES',
    );
    const rows = toPairs(items).map(([member, score]) => [score!, member!]);
    return { size, rows, cursor: nextCursor(from + ELEMENTS_PER_PAGE, size) };
  },
  set: async (client, key, cursor, size) => {
    const [next, items] = await scan(client, 'SSCAN', key, cursor);
    return { size, rows: toArray(items).map((item) => [toText(item)]), cursor: next };
  },
  hash: async (client, key, cursor, size) => {
    const [next, items] = await scan(client, 'HSCAN', key, cursor);
    return { size, rows: toPairs(items), cursor: next };
  },
  stream: async (client, key, cursor, size) => {
    const after = cursor === '0' ? '-' : `(${cursor}`;
    const entries = toArray(
      await client.send('XRANGE', key, after, '+', 'COUNT', `${ELEMENTS_PER_PAGE}`),
    ).map(toArray);
    const rows = entries.map(([id, fields]) => [toText(id!), ...toArray(fields!).map(toText)]);
    return { size, rows, cursor: rows.length < ELEMENTS_PER_PAGE ? '' : rows.at(-1)![0]! };
  },
  'ReJSON-RL': readJsonDocument,
};

/**
 * Returns one row per top-level member or element of a JSON document. For a large document, only their types
 * are read, because a single member may be huge.
 */
async function readJsonDocument(client: RespClient, key: Buffer, cursor: string): Promise<ValueRows> {
  const from = parseOffset(cursor);
  const isSmall = Number(await client.send('JSON.DEBUG', 'MEMORY', key)) <= SMALL_DOCUMENT_BYTES_MAX;
  const readPath = async (path: Buffer): Promise<string> =>
    isSmall
      ? toText(await client.send('JSON.GET', key, path))
      : `(${toText(await client.send('JSON.TYPE', key, path))})`;
  const type = toText(await client.send('JSON.TYPE', key));
  if (type !== 'array' && type !== 'object')
    return { size: 1, rows: [[await readPath(toBytes('.'))]], cursor: '' };
  const size = Number(await client.send(type === 'array' ? 'JSON.ARRLEN' : 'JSON.OBJLEN', key));
  const names =
    type === 'object'
      ? toArray(await client.send('JSON.OBJKEYS', key))
          .slice(from, from + ELEMENTS_PER_PAGE)
          .map(toText)
      : Array.from({ length: Math.min(ELEMENTS_PER_PAGE, size - from) }, (_, at) => from + at);
  const rows = await Promise.all(
    names.map(async (name) => [`${name}`, await readPath(toBytes(`[${JSON.stringify(name)}]`))]),
  );
  return { size, rows, cursor: nextCursor(from + ELEMENTS_PER_PAGE, size) };
}

/**
 * Runs `read` on a new connection, after authenticating (if a password was given) and selecting the table.
 */
export function withTableConnection<T>(
  node: DataNode,
  { table, user, password }: DataAccess,
  read: (client: RespClient) => Promise<T>,
): Promise<T> {
  return RespClient.withConnection(node, async (client) => {
    // A numbered database is owned by the default user. A named table is owned by the user of the same name.
    const owner = /^\d+$/.test(table) ? 'default' : table;
    if (password !== '') await client.send('AUTH', user === '' ? owner : user, password);
    if (table !== 'default') await client.send('SELECT', table);
    return read(client);
  });
}

async function scan(
  client: RespClient,
  command: string,
  key: Buffer,
  cursor: string,
): Promise<[next: string, items: PlainReply]> {
  const [next, items] = toArray(await client.send(command, key, cursor, 'COUNT', `${ELEMENTS_PER_PAGE}`));
  const text = toText(next!);
  return [text === '0' ? '' : text, items!];
}

export function parseOffset(cursor: string): number {
  if (!/^\d{1,15}$/.test(cursor))
    throw new RespError('invalid cursor: use the cursor returned with the previous page');
  return Number(cursor);
}

export function nextCursor(offset: number, size: number): string {
  return offset < size ? `${offset}` : '';
}

export function toArray(reply: PlainReply): readonly PlainReply[] {
  return Array.isArray(reply) ? reply : [];
}

function toPairs(reply: PlainReply): readonly (readonly string[])[] {
  const items = toArray(reply).map(toText);
  return items.flatMap((item, at) => (at % 2 === 0 ? [[item, items[at + 1]!]] : []));
}

/** Converts a reply to a Latin-1 string (one character per byte). `toBytes` is the inverse. */
export function toText(reply: PlainReply): string {
  return Buffer.isBuffer(reply) ? reply.toString('latin1') : String(reply ?? '');
}

export function toBytes(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}
