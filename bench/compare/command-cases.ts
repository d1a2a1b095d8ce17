/**
 * The cases of the `commands` suite, by data type. Templates use these placeholders:
 *
 *   K  the key                    S  a second key of the same type, with ten elements
 *   T  a key that does not exist  E  an existing element      N  a new element
 *   R  a rank or offset           U  the end of a range of ten that starts at R
 *
 * A leading `*` marks a command that processes the entire value.
 */
import { type Case, type Command, scramble, times } from './suite.js';

export type Kind = 'string' | 'hash' | 'set' | 'zset' | 'list' | 'stream' | 'hll' | 'geo';

export interface CommandCase extends Case {
  readonly kind: Kind;
  readonly template: readonly string[];
  readonly isFullScan: boolean;
  /** Why the command may cost over ten times as much as in Redis (docs/reference/command-costs.md). */
  readonly reason: string | undefined;
}

const TEMPLATES: Readonly<Record<Kind, string>> = {
  string: `*get K; set T v; set T v keepttl get; setnx K v; setex T 100 v; getset T v; getdel T; *getex K; append K x; strlen K;
    getrange K R U; setrange K R x; getbit K R; setbit K R 1; *bitcount K; bitcount K R U; *bitpos K 1; bitfield K get u8 R;
    bitfield K set u8 R 7; *bitop not T K; incr T; incrby T 5; decr T; incrbyfloat T 1.5; *mget K S T; mset T v S v; exists K; type K;
    touch K; ttl K; expire K 1000; persist K; object encoding K; memory usage K; *dump K; *copy K T replace; rename K T`,
  hash: `hget K E; hmget K E E E; hset K E v; hset K N v; hsetnx K N v; hdel K E; hexists K E; hstrlen K E; hlen K; hincrby K N 1;
    hincrbyfloat K N 1.5; hrandfield K 5; hscan K 0; *hgetall K; *hkeys K; *hvals K; *dump K; *copy K T replace; rename K T`,
  set: `sadd K E; sadd K N; srem K E; sismember K E; smismember K E E N; scard K; srandmember K 5; spop K; smove K S E; sscan K 0;
    sinter K S; sintercard 2 K S; *sunion K S; sdiff S K; *sdiff K S; sinterstore T K S; *sunionstore T K S; sdiffstore T S K;
    *smembers K; *sort K alpha limit 0 10; *dump K; rename K T`,
  zset: `zadd K 5 E; zadd K 5 N; zincrby K 1 E; zrem K E; zscore K E; zmscore K E E; zrank K E; zrevrank K E; zcard K; zcount K R U;
    zrange K R U; zrange K R U rev; zrangebyscore K R U; zrevrangebyscore K U R; zrangestore T K R U; zrandmember K 5; zscan K 0;
    zpopmin K; zpopmax K; zmpop 1 K min; zremrangebyrank K 0 1; zremrangebyscore K R R; zinter 2 K S; zintercard 2 K S;
    *zunionstore T 2 K S; zdiff 2 S K; *zrange K 0 -1 withscores; *dump K; rename K T`,
  list: `lpush K N; rpush K N; lpushx K N; lpop K; rpop K; llen K; lindex K R; lset K R x; lrange K R U; *linsert K before none x;
    *lpos K none; *lrem K 1 none; lmove K K left right; rpoplpush K K; lmpop 1 K left; ltrim K 1 -2; *lrange K 0 -1; *sort K by nosort limit 0 10;
    *dump K; rename K T`,
  stream: `xadd K * f v; xadd K maxlen ~ 2000000 * f v; xlen K; xrange K - + count 10; xrevrange K + - count 10; xread count 10 streams K 0;
    xdel K 1-1; xtrim K maxlen 2000000; xinfo stream K; xinfo groups K; xreadgroup group g c count 1 streams K >; xack K g 1-1;
    xpending K g; xclaim K g c 0 1-1; xautoclaim K g c 0 0 count 1; *xrange K - +; *dump K; rename K T`,
  hll: `pfadd K E; pfadd K N; pfcount K; pfcount K S; pfmerge T K S`,
  geo: `geoadd K 13 38 N; geodist K E E; geohash K E; geopos K E; geosearch K fromlonlat 15 37 byradius 1 km;
    geosearchstore T K fromlonlat 15 37 byradius 1 km; georadius_ro K 15 37 1 km`,
};

export const KINDS = Object.keys(TEMPLATES) as readonly Kind[];

/** For each reason: a data type and its commands, with semicolons between data types. */
const REASONS: Readonly<Record<string, string>> = {
  'page concatenation': 'string get getex',
  'copy-on-write pages': `string append setrange setbit bitfield bitop; set sadd srem spop smove;
    hash hset hsetnx hdel hincrby hincrbyfloat; stream xadd xdel xack; geo geoadd;
    zset zadd zincrby zrem zpopmin zpopmax zmpop zremrangebyrank zremrangebyscore;
    list lpush rpush lpushx lpop rpop lset lmove rpoplpush lmpop ltrim`,
  'tree lookup per element': `hash hmget; zset zmscore zinter zintercard zdiff zunionstore;
    set smismember sinter sintercard sinterstore sdiff sdiffstore sunionstore smembers sort`,
  'tree descent': `hash hscan; set sscan; zset zscan zrank zrevrank zrangebyscore zrangestore;
    geo geosearch geosearchstore georadius_ro`,
  'consumer group rows': 'stream xreadgroup xclaim xautoclaim xpending xinfo',
  're-encoding': 'hash dump; set dump; zset dump; list dump; stream dump xrange; hll pfadd',
  'no cached cardinality': 'hll pfcount',
};

const parseList = (text: string): string[][] => text.split(';').map((item) => item.trim().split(/\s+/));

export function commandCases(kind: Kind): readonly CommandCase[] {
  return parseList(TEMPLATES[kind]).map(([first = '', ...args]) => {
    const selector = first.replace('*', '');
    const template = [selector, ...args];
    const reason = Object.keys(REASONS).find((one) =>
      parseList(REASONS[one]!).some(([type, ...names]) => type === kind && names.includes(selector)),
    );
    const name = `${kind}: \`${template.join(' ')}\``;
    return { name, selector, kind, template, reason, isFullScan: first !== selector };
  });
}

/** Large batches rewrite fewer pages per element. A request is limited to a million arguments. */
const ELEMENTS_PER_COMMAND = 300_000;

const member = (n: number): string => `member:${n}`;

const ADD: Readonly<Record<Exclude<Kind, 'string' | 'stream'>, [string, (n: number) => Command]>> = {
  hash: ['hset', (n) => [member(n), `value${n}`]],
  set: ['sadd', (n) => [member(n)]],
  zset: ['zadd', (n) => [n, member(n)]],
  list: ['rpush', (n) => [member(n)]],
  hll: ['pfadd', (n) => [member(n)]],
  geo: ['geoadd', (n) => [(n % 3600) / 10 - 180, ((n / 3600) % 1600) / 10 - 80, member(n)]],
};

/** Yields the commands that create a value with `size` elements. */
export function* createValue(kind: Kind, key: string, size: number): Iterable<Command> {
  if (kind === 'string') return yield ['set', key, 'x'.repeat(size)];
  if (kind === 'stream') {
    for (let n = 0; n < size; n++) yield ['xadd', key, `${n + 1}-1`, 'f', `v${n}`];
    return yield ['xgroup', 'create', key, 'g', '0'];
  }
  const [name, element] = ADD[kind];
  for (let at = 0; at < size; at += ELEMENTS_PER_COMMAND)
    yield [name, key, ...times(Math.min(ELEMENTS_PER_COMMAND, size - at), (i) => element(at + i)).flat()];
}

export type Keys = Readonly<Record<'K' | 'S' | 'T', string>>;

/** Fills in the template for call number `call`. `isRenamed` means that the previous call renamed K to T. */
export function instantiate(
  { template }: CommandCase,
  call: number,
  keys: Keys,
  size: number,
  isRenamed: boolean,
): Command {
  const rank = scramble(call) % size;
  const values: Readonly<Record<string, string | number>> = {
    ...keys,
    N: `new:${call}`,
    R: rank,
    U: rank + 9,
  };
  return (isRenamed && template[0] === 'rename' ? ['rename', 'T', 'K'] : template).map((word, i) =>
    word === 'E' ? member(scramble(call + i) % size) : (values[word] ?? word),
  );
}
