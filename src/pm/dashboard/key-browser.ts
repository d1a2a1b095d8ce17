/**
 * Reads keys and values for the board, with read-only commands, over a node's ordinary port and with the password that the user of the page gave: it
 * comes with each request, is handed to the node, and kept nowhere. So a user sees what any client with that password could.
 *
 * Keys, elements of collections and bytes of strings are all read in pages of limited size.
 */
import { pushAll } from '../../util/lists.js';
import { type PlainReply, RespClient, RespError } from './resp-client.js';
import type { DataAccess, KeysPage, KeysRequest, ValuePage, ValueRequest } from './wire.js';

export interface DataNode {
  readonly host: string;
  readonly respPort: number;
}

/** A page is complete with this many keys, or after `SCANS_MAX` scans: few of many keys may match. */
const KEYS_MIN = 50;
const SCANS_MAX = 20;
const SCAN_COUNT = '500';
const ELEMENTS = 100;
const STRING_BYTES = 4096;
const DOCUMENT_BYTES = 1024 * 1024;

export function keysOf(node: DataNode, request: KeysRequest): Promise<KeysPage> {
  const { pattern, type } = request;
  const filter = [
    ...(pattern === '' ? [] : ['MATCH', bytesOf(pattern)]),
    ...(type === '' ? [] : ['TYPE', type]),
  ];
  return inTable(node, request, async (client) => {
    const found: Buffer[] = [];
    let cursor = request.cursor;
    for (let scans = 0; scans < SCANS_MAX && found.length < KEYS_MIN; scans++) {
      const [next, keys] = (await client.ask('SCAN', cursor, ...filter, 'COUNT', SCAN_COUNT)) as [
        Buffer,
        Buffer[],
      ];
      pushAll(found, keys);
      cursor = next.toString();
      if (cursor === '0') break;
    }
    const keys = await Promise.all(
      found.map(async (key) => {
        const [keyType, ttlMs] = await Promise.all([client.ask('TYPE', key), client.ask('PTTL', key)]);
        return { key: textOf(key), type: String(keyType), ttlMs: Number(ttlMs) };
      }),
    );
    // Keys may have been deleted or have expired since the scan.
    return { keys: keys.filter((key) => key.type !== 'none'), cursor };
  });
}

export function contentOf(node: DataNode, request: ValueRequest): Promise<ValuePage> {
  const key = bytesOf(request.key);
  return inTable(node, request, async (client) => {
    const type = String(await client.ask('TYPE', key));
    const ttlMs = Number(await client.ask('PTTL', key));
    const read = READERS[type];
    if (type === 'none') throw new RespError('there is no such key any more');
    if (read === undefined) return { type, ttlMs, size: 0, rows: [], cursor: '' };
    return { type, ttlMs, ...(await read(client, key, request.cursor)) };
  });
}

type ValueRows = Pick<ValuePage, 'size' | 'rows' | 'cursor'>;
type Reader = (client: RespClient, key: Buffer, cursor: string) => Promise<ValueRows>;

const READERS: Readonly<Record<string, Reader>> = {
  string: async (client, key, cursor) => {
    const from = offsetOf(cursor);
    const size = Number(await client.ask('STRLEN', key));
    const part = await client.ask('GETRANGE', key, `${from}`, `${from + STRING_BYTES - 1}`);
    return { size, rows: [[textOf(part)]], cursor: nextCursor(from + STRING_BYTES, size) };
  },
  list: async (client, key, cursor) => {
    const from = offsetOf(cursor);
    const size = Number(await client.ask('LLEN', key));
    const items = await client.ask('LRANGE', key, `${from}`, `${from + ELEMENTS - 1}`);
    const rows = listOf(items).map((item, at) => [`${from + at}`, textOf(item)]);
    return { size, rows, cursor: nextCursor(from + ELEMENTS, size) };
  },
  zset: async (client, key, cursor) => {
    const from = offsetOf(cursor);
    const size = Number(await client.ask('ZCARD', key));
    const items = await client.ask('ZRANGE', key, `${from}`, `${from + ELEMENTS - 1}`, 'WITHSCORES');
    const rows = pairsOf(items).map(([member, score]) => [score!, member!]);
    return { size, rows, cursor: nextCursor(from + ELEMENTS, size) };
  },
  set: async (client, key, cursor) => {
    const size = Number(await client.ask('SCARD', key));
    const [next, items] = await scan(client, 'SSCAN', key, cursor);
    return { size, rows: listOf(items).map((item) => [textOf(item)]), cursor: next };
  },
  hash: async (client, key, cursor) => {
    const size = Number(await client.ask('HLEN', key));
    const [next, items] = await scan(client, 'HSCAN', key, cursor);
    return { size, rows: pairsOf(items), cursor: next };
  },
  stream: async (client, key, cursor) => {
    const size = Number(await client.ask('XLEN', key));
    const after = cursor === '0' ? '-' : `(${cursor}`;
    const entries = listOf(await client.ask('XRANGE', key, after, '+', 'COUNT', `${ELEMENTS}`)).map(listOf);
    const rows = entries.map(([id, fields]) => [textOf(id!), ...listOf(fields!).map(textOf)]);
    return { size, rows, cursor: rows.length < ELEMENTS ? '' : rows.at(-1)![0]! };
  },
  'ReJSON-RL': documentRows,
  'MBbloom--': figuresBy('BF.INFO'),
  MBbloomCF: figuresBy('CF.INFO'),
  'CMSk-TYPE': figuresBy('CMS.INFO'),
  'TopK-TYPE': figuresBy('TOPK.INFO'),
  'TDIS-TYPE': figuresBy('TDIGEST.INFO'),
};

/** A row for each top-level member or element of a JSON document. For a large document only their types are read: a single one may be huge. */
async function documentRows(client: RespClient, key: Buffer, cursor: string): Promise<ValueRows> {
  const from = offsetOf(cursor);
  const isSmall = Number(await client.ask('JSON.DEBUG', 'MEMORY', key)) <= DOCUMENT_BYTES;
  const shown = async (path: Buffer): Promise<string> =>
    isSmall
      ? textOf(await client.ask('JSON.GET', key, path))
      : `(${textOf(await client.ask('JSON.TYPE', key, path))})`;
  const type = textOf(await client.ask('JSON.TYPE', key));
  if (type !== 'array' && type !== 'object')
    return { size: 1, rows: [[await shown(bytesOf('.'))]], cursor: '' };
  const size = Number(await client.ask(type === 'array' ? 'JSON.ARRLEN' : 'JSON.OBJLEN', key));
  const names =
    type === 'object'
      ? listOf(await client.ask('JSON.OBJKEYS', key))
          .slice(from, from + ELEMENTS)
          .map(textOf)
      : Array.from({ length: Math.min(ELEMENTS, size - from) }, (_, at) => from + at);
  const rows = await Promise.all(
    names.map(async (name) => [`${name}`, await shown(bytesOf(`[${JSON.stringify(name)}]`))]),
  );
  return { size, rows, cursor: nextCursor(from + ELEMENTS, size) };
}

/** Filters and sketches keep no elements that could be listed, so their figures are shown. */
function figuresBy(command: string): Reader {
  return async (client, key) => {
    const size = Number(await client.ask('MEMORY', 'USAGE', key));
    return { size, rows: pairsOf(await client.ask(command, key)), cursor: '' };
  };
}

/** Runs `read` on a connection that has logged in, if there is a password, and has selected the table. */
function inTable<T>(
  { host, respPort }: DataNode,
  { table, user, password }: DataAccess,
  read: (client: RespClient) => Promise<T>,
): Promise<T> {
  return RespClient.talk(host, respPort, async (client) => {
    // The owner of a numbered database is the default user; that of a named table has the table's name.
    const owner = /^\d+$/.test(table) ? 'default' : table;
    if (password !== '') await client.ask('AUTH', user === '' ? owner : user, password);
    if (table !== 'default') await client.ask('SELECT', table);
    return read(client);
  });
}

async function scan(
  client: RespClient,
  command: string,
  key: Buffer,
  cursor: string,
): Promise<[next: string, items: PlainReply]> {
  const [next, items] = listOf(await client.ask(command, key, cursor, 'COUNT', `${ELEMENTS}`));
  const text = textOf(next!);
  return [text === '0' ? '' : text, items!];
}

function offsetOf(cursor: string): number {
  if (!/^\d{1,15}$/.test(cursor)) throw new RespError('cursor: expected what the last page gave');
  return Number(cursor);
}

function nextCursor(offset: number, size: number): string {
  return offset < size ? `${offset}` : '';
}

function listOf(answer: PlainReply): readonly PlainReply[] {
  return Array.isArray(answer) ? answer : [];
}

function pairsOf(answer: PlainReply): readonly (readonly string[])[] {
  const items = listOf(answer).map(textOf);
  return items.flatMap((item, at) => (at % 2 === 0 ? [[item, items[at + 1]!]] : []));
}

/** One character for each byte, here and in `bytesOf`. */
function textOf(answer: PlainReply): string {
  return Buffer.isBuffer(answer) ? answer.toString('latin1') : String(answer ?? '');
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}
