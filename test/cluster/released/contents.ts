/**
 * The contents of the small data directories of released versions. `generate.ts` writes them with the
 * released program, and `formats.test.ts` reads them back with the current one. Never change an existing
 * step, because the archives are not regenerated.
 */
import { join } from 'node:path';
import { packageRoot } from '../../../src/rpc/grpc/package-root.js';
import type { RespClient } from '../../../testkit/resp-client.js';

/** The commits whose formats users may have on disk, oldest first. */
export const RELEASES = ['1ff0f60', '859279b', '55e83d6', 'b4ca3cf', '459a7a8'] as const;
export type Release = (typeof RELEASES)[number];

export const FIXTURES = join(packageRoot(), 'test', 'cluster', 'released');

interface Step {
  readonly since: Release;
  readonly writes: readonly string[];
  readonly reads: readonly string[];
}

const YEAR_2100 = 4102444800;
/** Enough elements to move a collection from its key's record into pages. */
const many = (element: (at: number) => string): string =>
  Array.from({ length: 200 }, (_, at) => element(at)).join(' ');

/**
 * The keys begin with `p`, so that the same data can be stored in the engine and, under another prefix, only
 * in the log.
 */
function steps(p: string): readonly Step[] {
  const step = (since: Release, writes: readonly string[], ...reads: readonly string[]): Step => ({
    since,
    writes,
    reads,
  });
  const [first, second, third, fourth, fifth] = RELEASES;
  return [
    step(first, [`set ${p}text hello`, `set ${p}gone 1`, `del ${p}gone`], `get ${p}text`, `exists ${p}gone`),
    step(
      first,
      [`set ${p}long ${'0123456789'.repeat(3000)}`],
      `strlen ${p}long`,
      `getrange ${p}long 29993 -1`,
    ),
    step(first, [`set ${p}expires v exat ${YEAR_2100}`], `expiretime ${p}expires`),
    step(
      first,
      [`hset ${p}hash a 1`, `hset ${p}HASH ${many((at) => `f${at} v${at}`)}`],
      `hgetall ${p}hash`,
      `hlen ${p}HASH`,
      `hget ${p}HASH f199`,
    ),
    step(
      first,
      [`sadd ${p}set a`, `sadd ${p}SET ${many((at) => `m${at}`)}`],
      `smembers ${p}set`,
      `scard ${p}SET`,
      `sismember ${p}SET m77`,
    ),
    step(
      first,
      [`zadd ${p}zset -1.5 a`, `zadd ${p}ZSET ${many((at) => `${at / 4} m${at}`)}`],
      `zscore ${p}zset a`,
      `zrank ${p}ZSET m150`,
    ),
    step(
      first,
      [`rpush ${p}list a b`, `rpush ${p}LIST ${many((at) => `i${at}`)}`],
      `lrange ${p}list 0 -1`,
      `lrange ${p}LIST 150 151`,
    ),
    step(
      second,
      [`hset ${p}fields a 1 b 2`, `hexpireat ${p}fields ${YEAR_2100} fields 1 b`],
      `hexpiretime ${p}fields fields 2 a b`,
    ),
    step(
      second,
      [
        `xadd ${p}stream 1-1 n 1`,
        `xadd ${p}stream 2-1 n 2`,
        `xgroup create ${p}stream g 0`,
        `xreadgroup group g anna count 1 streams ${p}stream >`,
      ],
      `xrange ${p}stream - +`,
      `xpending ${p}stream g`,
    ),
    step(second, [`acl setuser ${p}user on nopass ~sales:* +@read`], `acl dryrun ${p}user get sales:1`),
    step(second, ['select 3', `set ${p}other three`, 'select 0'], 'select 3', `get ${p}other`, 'select 0'),
    step(third, [`json.set ${p}doc $ {"tags":["a",null],"n":1.5}`], `json.get ${p}doc`),
    step(
      third,
      [`bf.add ${p}bloom a`, `cf.add ${p}cuckoo a`],
      `bf.mexists ${p}bloom a b`,
      `cf.count ${p}cuckoo a`,
    ),
    step(third, [`cms.initbydim ${p}cms 50 3`, `cms.incrby ${p}cms a 7`], `cms.query ${p}cms a`),
    step(third, [`topk.reserve ${p}top 2`, `topk.add ${p}top a a b`], `topk.list ${p}top withcount`),
    step(third, [`tdigest.create ${p}digest`, `tdigest.add ${p}digest 1 2 9`], `tdigest.max ${p}digest`),
    // Large enough for the value log.
    step(fourth, [`set ${p}separated ${'abcdefghij'.repeat(200)}`], `getrange ${p}separated 1985 -1`),
    step(
      fourth,
      [
        `ft.create ${p}items prefix 1 ${p}item: schema n numeric sortable title text color tag place geo v vector flat 6 type float32 dim 1 distance_metric l2`,
        `hset ${p}item:1 n 1 title running color red place 13.4,52.5 v AAAA`,
        `hset ${p}item:2 n 2 title walked color blue place 2.3,48.8 v BBBB`,
        `ft.aliasadd ${p}alias ${p}items`,
      ],
      `ft.search ${p}items run nocontent`,
      `ft.search ${p}alias @color:{blue} nocontent`,
      `ft.search ${p}items @n:[2\t5] nocontent`,
      `ft.search ${p}items @place:[13\t52\t100\tkm] nocontent`,
      `ft.search ${p}items *=>[KNN\t1\t@v\t$q] params 2 q BBBB nocontent dialect 2`,
    ),
    step(
      fourth,
      [
        `ft.create ${p}people on json prefix 1 ${p}person: schema $.skills[*] as skill tag`,
        `json.set ${p}person:1 $ {"skills":["go","sql"]}`,
      ],
      `ft.search ${p}people @skill:{sql}`,
    ),
    step(
      fourth,
      [
        `xadd ${p}jobs 1-1 n 1`,
        `xgroup create ${p}jobs g 0`,
        `xreadgroup group g anna streams ${p}jobs >`,
        `xnack ${p}jobs g fail ids 1 1-1`,
      ],
      `xpending ${p}jobs g`,
    ),
    step(fourth, [`xadd ${p}once idmp producer first * n 1`], `xrange ${p}once - +`),
    step(fourth, [], 'config get maxmemory', 'config get maxmemory-policy'),
    // From this release on, the value log also holds values of this size.
    step(fifth, [`set ${p}medium ${'klmnopqrst'.repeat(12)}`], `get ${p}medium`),
    step(
      fifth,
      [
        `ft.create ${p}plots prefix 1 ${p}plot: filter @n<100 schema n numeric body text area geoshape flat v vector hnsw 6 type float16 dim 2 distance_metric l2`,
        `hset ${p}plot:1 n 1 body automobile area POINT(1\t1) v AAAA`,
        `hset ${p}plot:2 n 2 body 東京タワー area POINT(9\t9) v BBBB`,
        `hset ${p}plot:3 n 100 body automobile`,
        `hset ${p}plot:2 n 3`,
        `ft.synupdate ${p}plots vehicles car automobile`,
      ],
      `ft.search ${p}plots car nocontent`,
      `ft.search ${p}plots 東京 nocontent`,
      `ft.search ${p}plots @n:[3\t100] nocontent`,
      `ft.search ${p}plots @area:[WITHIN\t$s] params 2 s POLYGON((0\t0,0\t2,2\t2,2\t0,0\t0)) nocontent dialect 3`,
      `ft.search ${p}plots *=>[KNN\t1\t@v\t$q] params 2 q BBBB nocontent dialect 2`,
    ),
    step(fifth, [`ft.dictadd ${p}terms bridge`], `ft.dictdump ${p}terms`),
    step(fifth, [`ft.sugadd ${p}hints hello 2 payload greeting`], `ft.sugget ${p}hints he withpayloads`),
    step(fifth, [`eval redis.call('set',KEYS[1],math.random(1000000)) 1 ${p}scripted`], `get ${p}scripted`),
  ];
}

export type Part = 'engine:' | 'log:';

function commands(release: Release, part: Part, kind: 'writes' | 'reads'): readonly string[] {
  return steps(part)
    .filter(({ since }) => RELEASES.indexOf(since) <= RELEASES.indexOf(release))
    .flatMap((step) => step[kind]);
}

/** Returns the reply as plain JSON values. Throws on an error reply. */
async function call(client: RespClient, command: string): Promise<unknown> {
  const outcome = await client.call(...command.split(' '));
  if (outcome.kind !== 'ok') throw new Error(`${command.slice(0, 60)}: ${outcome.error}`);
  return JSON.parse(
    JSON.stringify(outcome.reply, (_key, value) => (typeof value === 'bigint' ? `${value}` : value)),
  );
}

export async function writeContents(client: RespClient, release: Release, part: Part): Promise<void> {
  for (const command of commands(release, part, 'writes')) await call(client, command);
}

/** Runs every read command and returns each with its reply. */
export async function readContents(client: RespClient, release: Release): Promise<readonly unknown[]> {
  const replies: unknown[] = [];
  for (const command of [
    ...commands(release, 'engine:', 'reads'),
    ...commands(release, 'log:', 'reads'),
    'dbsize',
  ])
    replies.push([command, await call(client, command)]);
  return replies;
}
