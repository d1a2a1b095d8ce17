/**
 * The load of the rolling upgrade test. Some commands span slots, so that both versions take part in one transaction.
 * The others depend on the runtime or on a library for what they store, so replicas would diverge if two versions
 * computed different results.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { sumOf } from '../../src/util/lists.js';
import { type PlainValue, plainValue, type RespClient } from '../../testkit/resp-client.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';

type Command = readonly string[];

/** A write, and a read whose reply shows that the write has taken effect. */
interface Operation {
  readonly write: Command;
  /** Pipelined before `write`. */
  readonly before?: readonly Command[];
  readonly read: Command;
  /** `count` is the number of writes of this kind and hash tag that have been acknowledged. */
  check(found: PlainValue, written: { readonly reply: PlainValue; readonly count: number }): void;
}

/** Hash tags for the slots 0 to 3 of a table with four slots. */
export const TAGS = ['{b}', '{c}', '{d}', '{a}'];
/** Without pauses, the clients would starve a starting process of CPU time on a small machine. */
/** A round is dozens of sequential writes, which take long on a busy machine. */
const PROGRESS_MS_MAX = 300_000;
const PAUSE_MS = 40;
const RECONNECT_MS = 100;
/** Each word is followed by another with the same stem. */
const WORDS = [
  ['running', 'runs'],
  ['generously', 'generous'],
  ['communities', 'community'],
  ['dying', 'die'],
  ['relational', 'relate'],
  ['skies', 'sky'],
  ['Häuser', 'häuser'],
] as const;
const SCRIPT = `
  local n = redis.call('INCR', KEYS[1])
  local id = tonumber(ARGV[1])
  local text = cjson.encode({n, math.random(), math.sin(id), id ^ 0.37, math.exp(id % 50 / 7), tostring({})})
  redis.call('HSET', KEYS[2], id, text .. redis.sha1hex(cmsgpack.pack(id / 3)))
  return redis.call('HGET', KEYS[2], id)`;

/** Moves a unit between two keys that it does not declare, and records that in a third. */
const UNDECLARED_SCRIPT = `
  redis.call('DECR', 'balance:' .. ARGV[1])
  redis.call('INCR', 'balance:' .. ARGV[2])
  return redis.call('HINCRBY', 'transfers:' .. ARGV[1], ARGV[3], 1)`;

const words = (text: string): Command => text.split(' ');
const tagOf = (id: number): string => TAGS[id % TAGS.length]!;
/** The indexes leave out every fifth document. */
const isIndexed = (id: number): boolean => id % 5 !== 0;
/** Returns a FLOAT16 vector with two dimensions whose bytes are ASCII. */
const vectorOf = (id: number): string => String.fromCharCode(id % 128, 0x3c, (id >> 7) % 128, 0x40);

/** Returns one key for each slot. */
const spread = (name: string): Command => TAGS.map((tag) => `${name}:${tag}`);

const equalsReply: Operation['check'] = (found, { reply }) => assert.deepEqual(found, reply);
const equals =
  (expected: PlainValue): Operation['check'] =>
  (found) =>
    assert.deepEqual(found, expected);
const countsAll = (found: PlainValue | undefined, count: number): void =>
  assert.ok(Number(found) >= count, `counted ${found} of ${count} acknowledged writes`);

function script(id: number, counterTag: string, key: string): Operation {
  return {
    write: ['EVAL', SCRIPT, '2', `calls:${counterTag}`, key, `${id}`],
    read: ['HGET', key, `${id}`],
    check: equalsReply,
  };
}

function search(index: string, id: number, key: string, write: Command): Operation {
  const filter = `${WORDS[id % WORDS.length]![1]} @color:{shade${id % 3}} @n:[${id} ${id}]`;
  const options = ['PARAMS', '2', 'q', vectorOf(id), 'NOCONTENT', 'DIALECT', '2'];
  return {
    write,
    read: ['FT.SEARCH', index, `(${filter})=>[KNN 1 @v $q]`, ...options],
    check: equals(isIndexed(id) ? [1, key] : [0]),
  };
}

function documentOf(id: number) {
  return { n: id, title: `the ${WORDS[id % WORDS.length]![0]} word${id}`, color: `Shade${id % 3}` };
}

const OPERATIONS: Readonly<Record<string, (id: number, tag: string) => Operation>> = {
  script: (id, tag) => script(id, tag, `results:${tag}`),
  'cross-slot script': (id, tag) => script(id, tagOf(id + 1), `crossed:${tag}`),
  'script with undeclared keys': (id, tag) => ({
    write: ['EVAL', UNDECLARED_SCRIPT, '0', tag, tagOf(id + 2), `${id}`],
    read: words(`HGET transfers:${tag} ${id}`),
    check: equals('1'),
  }),
  'cross-slot MULTI': (id, tag) => ({
    before: [
      ['MULTI'],
      words(`DECRBY balance:${tag} ${id}`),
      words(`INCRBY balance:${tagOf(id + 1)} ${id}`),
      ...spread(`multi${id}`).map((key) => ['INCR', key]),
    ],
    write: ['EXEC'],
    read: ['MGET', ...spread(`multi${id}`)],
    check: equals(TAGS.map(() => '1')),
  }),
  'cross-slot MSET': (id) => ({
    write: ['MSET', ...[...spread(`mset${id}`), ...spread('contended')].flatMap((key) => [key, `${id}`])],
    read: ['MGET', ...spread(`mset${id}`)],
    check: equals(TAGS.map(() => `${id}`)),
  }),
  'cross-slot pipeline': (id, tag) => ({
    before: spread(`piped${id}`).map((key) => ['INCR', key]),
    write: words(`INCR piped${id}:${tag}`),
    read: ['MGET', ...spread(`piped${id}`)],
    check: equals(TAGS.map((other) => (other === tag ? '2' : '1'))),
  }),
  'cross-slot KEYS': (id, tag) => ({
    before: [['MULTI'], ['KEYS', `multi${id}:*`], words(`SET listed${id}:${tag} 1`)],
    write: ['EXEC'],
    read: words(`EXISTS listed${id}:${tag}`),
    check: (found, { reply }) =>
      assert.deepEqual([found, (reply as string[][])[0]!.toSorted()], [1, spread(`multi${id}`).toSorted()]),
  }),
  json: (id, tag) => ({
    write: ['JSON.SET', `json:${tag}`, `$.n${id}`, JSON.stringify({ root: Math.sqrt(id), text: `ü${id}` })],
    read: words(`JSON.GET json:${tag} $.n${id}.text`),
    check: equals(`["ü${id}"]`),
  }),
  'json arithmetic': (id, tag) => ({
    write: words(`JSON.NUMPOWBY json:${tag} $.n${id}.root 1.37`),
    read: words(`JSON.GET json:${tag} $.n${id}.root`),
    check: equalsReply,
  }),
  'json filter': (id, tag) => ({
    write: ['JSON.SET', `json:${tag}`, `$[?(@.text =~ "(?i)^Ü${id}$")].matched`, `${id}`],
    read: words(`JSON.GET json:${tag} $.n${id}.matched`),
    check: equals(`[${id}]`),
  }),
  geo: (id, tag) => ({
    write: words(`GEOADD places:${tag} ${170 * Math.sin(id)} ${80 * Math.cos(id * 7)} ${id}`),
    read: words(
      `GEOSEARCH places:${tag} FROMLONLAT ${170 * Math.sin(id)} ${80 * Math.cos(id * 7)} BYRADIUS 2 m`,
    ),
    check: (found) => assert.ok((found as string[]).includes(`${id}`)),
  }),
  'geo distances': (id, tag) => ({
    write: words(
      `GEOSEARCHSTORE near:${tag}${id} places:${tag} FROMMEMBER ${id} BYRADIUS 9000 km ASC COUNT 8 STOREDIST`,
    ),
    read: words(`ZCARD near:${tag}${id}`),
    check: equalsReply,
  }),
  bloom: (id, tag) => ({
    write: words(`BF.ADD bloom:${tag} ${id}`),
    read: words(`BF.EXISTS bloom:${tag} ${id}`),
    check: equals(1),
  }),
  cms: (id, tag) => ({
    write: words(`CMS.INCRBY cms:${tag} all 1 item${id} ${1 + (id % 9)}`),
    read: words(`CMS.QUERY cms:${tag} all`),
    check: (found, { count }) => countsAll((found as number[])[0], count),
  }),
  // The other items collide, and decay each other's counters. They are too light to decay the heavy one.
  'top-k': (id, tag) => ({
    write: words(`TOPK.INCRBY top:${tag} heavy 1000 item${id % 61} ${1 + (id % 9)}`),
    read: words(`TOPK.COUNT top:${tag} heavy`),
    check: (found, { count }) => countsAll((found as number[])[0], 1000 * count),
  }),
  't-digest': (id, tag) => ({
    write: words(`TDIGEST.ADD digest:${tag} ${Math.tan(id)} ${id / 7} ${-Math.sqrt(id)}`),
    read: words(`TDIGEST.INFO digest:${tag}`),
    check: (found, { count }) => {
      const info = found as readonly PlainValue[];
      countsAll(info[info.indexOf('Observations') + 1], 3 * count);
    },
  }),
  'search on hashes': (id, tag) => {
    const key = `item:${tag}${id}`;
    const fields = Object.entries({ ...documentOf(id), v: vectorOf(id) }).flat();
    return search('items', id, key, ['HSET', key, ...fields.map(String)]);
  },
  'search on JSON': (id, tag) => {
    const key = `doc:${tag}${id}`;
    const document = { ...documentOf(id), v: [Math.sin(id) / 1e4, id / 3] };
    return search('docs', id, key, ['JSON.SET', key, '$', JSON.stringify(document)]);
  },
};

export async function createKeysAndIndexes(client: RespClient): Promise<void> {
  const filter = ['FILTER', '@n % 5 != 0 && 1.01 ^ (@n % 100) < 3'];
  const vector = (type: string): string => `6 TYPE ${type} DIM 2 DISTANCE_METRIC L2`;
  const commands = [
    [
      ...words('FT.CREATE items PREFIX 1 item:'),
      ...filter,
      ...words(`SCHEMA n NUMERIC SORTABLE title TEXT color TAG v VECTOR FLAT ${vector('FLOAT16')}`),
    ],
    [
      ...words('FT.CREATE docs ON JSON PREFIX 1 doc:'),
      ...filter,
      ...words('SCHEMA $.n AS n NUMERIC $.title AS title TEXT $.color AS color TAG'),
      ...words(`$.v AS v VECTOR HNSW ${vector('FLOAT16')} $.v AS wide VECTOR HNSW ${vector('FLOAT32')}`),
    ],
    ...TAGS.flatMap((tag) => [
      words(`JSON.SET json:${tag} $ {}`),
      // The filter is small, so that it grows during the upgrade.
      words(`BF.RESERVE bloom:${tag} 0.0001 4`),
      words(`CMS.INITBYPROB cms:${tag} 0.001 0.01`),
      words(`TOPK.RESERVE top:${tag} 5 8 4 0.9`),
      words(`TOPK.INCRBY top:${tag} heavy 500`),
      words(`TDIGEST.CREATE digest:${tag} COMPRESSION 10`),
    ]),
  ];
  for (const command of commands) await client.query(...command);
}

/** Also covers the transactions whose outcome is unknown. Only MULTI is atomic across slots in the previous release. */
async function assertNothingTorn(client: RespClient): Promise<void> {
  const commands = [['MULTI'], ['MGET', ...spread('balance')], ['EXEC']];
  const replies = await Promise.all(commands.map((command) => client.query(...command)));
  const [balances] = replies.at(-1) as string[][];
  assert.equal(sumOf(balances!, Number), 0, `the balances are ${balances}`);
}

/** Performs all operations in rounds, through every node, and records the acknowledged ones. */
export class UpgradeLoad {
  readonly acknowledged: {
    readonly operation: Operation;
    readonly group: string;
    readonly reply: PlainValue;
  }[] = [];
  /** The number of writes that failed, or whose outcome is unknown, because a node was stopping. */
  interrupted = 0;
  private readonly rejected: string[] = [];
  /** The hash tag of each completed round, by node. */
  private readonly rounds = new Map<number, string[]>();
  private nextId = 1;
  private isStopped = false;
  private readonly clients: readonly Promise<void>[];

  constructor(private readonly cluster: TalusCluster) {
    this.clients = cluster.numbers.map((node) => this.run(node));
  }

  /** Waits until every node has served a round, and every slot has applied one. */
  async progress(): Promise<void> {
    const before = new Map(this.rounds.entries().map(([node, tags]) => [node, tags.length]));
    const hasProgressed = (): boolean => {
      assert.deepEqual(this.rejected, []);
      const byNode = this.cluster.numbers.map((node) => this.rounds.get(node)!.slice(before.get(node)));
      // A client's first round may have started before this call.
      const fresh = byNode.map((tags) => tags.slice(1));
      return fresh.every((tags) => tags.length > 0) && new Set(fresh.flat()).size === TAGS.length;
    };
    await eventually('the load makes progress', hasProgressed, PROGRESS_MS_MAX);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.clients);
  }

  /** Reads back the acknowledged writes from position `from` on. The load may still be running. */
  async assertNothingLost(client: RespClient, from = 0): Promise<void> {
    assert.deepEqual(this.rejected, []);
    await assertNothingTorn(client);
    const groups = Map.groupBy(this.acknowledged, ({ group }) => group);
    for (const { operation, group, reply } of this.acknowledged.slice(from)) {
      const found = await client.query(...operation.read);
      assert.doesNotThrow(
        () => operation.check(found, { reply, count: groups.get(group)!.length }),
        `${operation.read.join(' ')} returned ${JSON.stringify(found)}`,
      );
    }
  }

  private async run(node: number): Promise<void> {
    const rounds = this.rounds.getOrInsert(node, []);
    for (; !this.isStopped; await sleep(RECONNECT_MS)) {
      const client = await this.cluster.connect(node).catch(() => undefined);
      if (client === undefined) continue;
      while (!this.isStopped) {
        const id = this.nextId++;
        if (!(await this.performRound(client, id))) break;
        rounds.push(tagOf(id));
      }
      client.close();
    }
  }

  /** Stops at the first write that is not acknowledged, because later ones depend on it. */
  private async performRound(client: RespClient, id: number): Promise<boolean> {
    for (const [kind, create] of Object.entries(OPERATIONS)) {
      const operation = create(id, tagOf(id));
      const commands = [...(operation.before ?? []), operation.write];
      const outcomes = await Promise.all(commands.map((command) => client.call(...command)));
      const outcome = outcomes.find(({ kind }) => kind !== 'ok') ?? outcomes.at(-1)!;
      if (outcome.kind !== 'ok') {
        if (/^(ERR|WRONGTYPE)/.test(outcome.error)) this.rejected.push(`${kind}: ${outcome.error}`);
        this.interrupted++;
        return false;
      }
      this.acknowledged.push({ operation, group: kind + tagOf(id), reply: plainValue(outcome.reply) });
      await sleep(PAUSE_MS);
    }
    return true;
  }
}
