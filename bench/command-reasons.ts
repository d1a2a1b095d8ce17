/** Why a call takes more than ten times as long as Redis; a word beside its figures, of which docs/reference/command-costs.md says what it stands for. */

interface Reason {
  /** Kind of value and commands: `set sadd srem`. */
  readonly calls: readonly string[];
  readonly text: string;
}

const REASONS: readonly Reason[] = [
  {
    calls: ['string get getex'],
    text: 'joined for the reply',
  },
  {
    calls: [
      'string append setrange setbit bitfield bitop',
      'hash hset hsetnx hdel hincrby hincrbyfloat',
      'set sadd srem spop smove',
      'zset zadd zincrby zrem zpopmin zpopmax zmpop zremrangebyrank zremrangebyscore',
      'list lpush rpush lpushx lpop rpop lset lmove rpoplpush lmpop ltrim',
      'stream xadd xdel xack',
      'geo geoadd',
    ],
    text: 'pages made anew',
  },
  {
    calls: [
      'hash hmget',
      'set smismember sinter sintercard sinterstore sdiff sdiffstore sunionstore smembers sort',
      'zset zmscore zinter zintercard zdiff zunionstore',
    ],
    text: 'looked up in a tree',
  },
  {
    calls: [
      'hash hscan',
      'set sscan',
      'zset zscan zrank zrevrank zrangebyscore zrangestore',
      'geo geosearch geosearchstore georadius_ro',
    ],
    text: 'the way down a tree',
  },
  {
    calls: ['stream xreadgroup xclaim xautoclaim xpending xinfo'],
    text: 'rows of groups',
  },
  {
    calls: ['hash dump', 'set dump', 'zset dump', 'list dump', 'stream dump xrange', 'hll pfadd'],
    text: 'packed anew',
  },
  {
    calls: ['hll pfcount'],
    text: 'counted anew',
  },
];

/** undefined: nobody knows of one, and it is a finding. */
export function reasonFor(kind: string, call: string): string | undefined {
  const [name = ''] = call.split(' ');
  return REASONS.find(({ calls }) => calls.some((text) => isNamed(text.split(' '), kind, name)))?.text;
}

function isNamed([ownKind, ...names]: readonly string[], kind: string, name: string): boolean {
  return ownKind === kind && names.includes(name);
}
