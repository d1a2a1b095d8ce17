/** Commands that give a table every kind of content, and commands that read all of it back. */
import { sha1Hex } from '../../src/util/hashes.js';

type Commands = readonly (readonly string[])[];

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const FUTURE_MS = '4102444800123';
const SCRIPT = 'return 42';
const LIBRARY =
  "#!lua name=lib\nredis.register_function('kind', function(keys) return redis.call('type', keys[1]) end)";
const BINARY_KEY = "'\\0\\255\\1\\0'";
const padded = (at: number): string => String(at).padEnd(200, 'x');
const DOCUMENTS = range(40).map((at) => `doc:${at}`);

/** Small values are stored in their records, and large ones in pages. */
const SIZES = { small: 3, large: 300 };
const TYPES = [
  'string',
  'hash',
  'set',
  'zset',
  'list',
  'stream',
  'json',
  'bloom',
  'cuckoo',
  'cms',
  'topk',
  'digest',
];

function writeValues([size, count]: [string, number]): Commands {
  const items = range(count).map(padded);
  return [
    ['SET', `string:${size}`, items.join().repeat(2), 'PXAT', FUTURE_MS],
    ['HSET', `hash:${size}`, ...items.flatMap((item, at) => [`f${at}`, item])],
    ['HPEXPIREAT', `hash:${size}`, FUTURE_MS, 'FIELDS', '1', 'f1'],
    ['SADD', `set:${size}`, ...items],
    ['ZADD', `zset:${size}`, ...items.flatMap((item, at) => [`${at / 7}`, item])],
    // The pages of a renamed value stay at its old position.
    ['RPUSH', `list:${size}:old`, ...items],
    ['RENAME', `list:${size}:old`, `list:${size}`],
    ...items
      .slice(0, 30)
      .map((item, at) => ['XADD', `stream:${size}`, 'IDMP', 'producer', `${at}`, '*', 'f', item]),
    ['XGROUP', 'CREATE', `stream:${size}`, 'group', '0'],
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', '2', 'STREAMS', `stream:${size}`, '>'],
    ['JSON.SET', `json:${size}`, '$', JSON.stringify({ items })],
    ['BF.INSERT', `bloom:${size}`, 'CAPACITY', `${count * 200}`, 'ITEMS', 'a', 'b'],
    ['CF.INSERT', `cuckoo:${size}`, 'CAPACITY', `${count * 200}`, 'ITEMS', 'a', 'b'],
    ['CMS.INITBYDIM', `cms:${size}`, `${count * 10}`, '4'],
    ['CMS.INCRBY', `cms:${size}`, 'a', '5'],
    ['TOPK.RESERVE', `topk:${size}`, '3', `${count}`, '4', '0.9'],
    ['TOPK.ADD', `topk:${size}`, 'a', 'b', 'a'],
    ['TDIGEST.CREATE', `digest:${size}`],
    ['TDIGEST.ADD', `digest:${size}`, ...range(count).map(String)],
  ];
}

export const WRITE_CONTENTS: Commands = [
  ['FT.CREATE', 'index', 'PREFIX', '2', 'doc:', 'hash:', 'SCHEMA', 'n', 'NUMERIC', 'f2', 'TAG'],
  ['FT.ALIASADD', 'alias', 'index'],
  ['FUNCTION', 'LOAD', LIBRARY],
  ['SCRIPT', 'LOAD', SCRIPT],
  ['SET', '', ''],
  ['EVAL', `return redis.call('set', ${BINARY_KEY}, ${BINARY_KEY})`, '0'],
  ...DOCUMENTS.map((key, at) => ['HSET', key, 'n', `${at}`]),
  ...Object.entries(SIZES).flatMap(writeValues),
];

const KEYS = Object.keys(SIZES).flatMap((size) => TYPES.map((type) => `${type}:${size}`));

export const READ_CONTENTS: Commands = [
  ['DBSIZE'],
  ['FT.SEARCH', 'alias', '@n:[0 100]', 'SORTBY', 'n', 'LIMIT', '0', '100'],
  ['FT.SEARCH', 'index', `@f2:{${padded(2)}}`, 'LIMIT', '0', '0'],
  ['FUNCTION', 'LIST', 'WITHCODE'],
  ['GET', ''],
  ['EVAL', `return redis.call('get', ${BINARY_KEY})`, '0'],
  ...KEYS.flatMap((key) => [
    ['DUMP', key],
    ['PEXPIRETIME', key],
    ['FCALL', 'kind', '1', key],
    ['EVALSHA', sha1Hex(Buffer.from(SCRIPT)), '1', key],
  ]),
  ...Object.keys(SIZES).flatMap((size) => [
    ['HPEXPIRETIME', `hash:${size}`, 'FIELDS', '2', 'f0', 'f1'],
    ['XPENDING', `stream:${size}`, 'group'],
  ]),
];
