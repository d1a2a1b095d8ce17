/**
 * The calls that are run on large keys with an empty buffer pool, by the tests and by `bench cold`. They are
 * those of `command-cases.ts`, in the same notation, and the ones below.
 */
import { createHash } from 'node:crypto';
import { KINDS } from './command-cases.js';
import { parseCommands } from './command-scenarios.js';

export type Commands = readonly (readonly Buffer[])[];

const SCRIPT = "return #redis.call('hkeys',KEYS[1])";
const SHA = createHash('sha1').update(SCRIPT).digest('hex');
const LIBRARY = `#!lua name=l\\nredis.register_function{function_name='f',flags={'no-writes'},callback=function(KEYS) ${SCRIPT} end}`;

/** `R` is the number of repetitions, and a backtick is a double quote. A leading `!` expects an error reply. */
const ADDITIONS: Readonly<Record<string, { readonly fill?: string; readonly calls: string }>> = {
  string: {
    calls: `
      ! incr K
      ! decr K
      ! incrby K 2
      ! decrby K 2
      ! incrbyfloat K 2
      ! increx K
      lcs K T len
      mset K v S v
      msetnx K v S v
      msetex 2 K v S v ex 100
      pksetexat K 4000000000 v
      bitfield K <incrby u8 1$000 1>
      eval "for i=1,R do redis.call('setbit',KEYS[1],i*7919%N*800,1) end" 1 K`,
  },
  hash: {
    fill: `hset K <e$ $> ; script load "${SCRIPT}" ; function load "${LIBRARY}"`,
    calls: `
      del K
      unlink K
      exists K
      touch K
      type K
      expire K 100 ; persist K
      pexpire K 100000
      expireat K 4000000000
      pexpireat K 4000000000000
      expiretime K ; pexpiretime K ; ttl K ; pttl K
      object refcount K
      memory usage K
      evalsha ${SHA} 1 K
      evalsha_ro ${SHA} 1 K
      fcall f 1 K
      fcall_ro f 1 K
      eval_ro "local at=1 for i=1,R do at=redis.call('hget',KEYS[1],'e'..at)+1 end return at" 1 K
      eval "local at='0' repeat at=redis.call('hscan',KEYS[1],at,'count',100)[1] until at=='0'" 1 K
      multi ; <hincrby K e$ 1 ;> exec`,
  },
  set: { calls: '' },
  zset: {
    calls: `eval "for i=1,R do redis.call('zadd',KEYS[2],0,redis.call('zpopmin',KEYS[1])[1]) end" 2 K S`,
  },
  list: {
    calls: `
      lpos K absent rank -1
      linsert K before absent x
      ltrim K -100 -1
      eval "for i=1,R do if not redis.call('lpop',KEYS[1]) then break end end" 1 K`,
  },
  json: { calls: 'json.strappend K $.l[*].t `x`' },
  stream: { calls: 'xidmprecord K p m 1-11\nxgroup create K new 0' },
  sketches: { calls: '' },
  filters: {
    fill: 'bf.insert K capacity N0 items <e$>',
    calls: 'bf.insert K items <n$>\nbf.card K\nbf.info K\n! bf.reserve K 0.1 9\nmulti ; <bf.add K n$ ;> exec',
  },
  'cuckoo filters': {
    fill: 'cf.insert K capacity N0 items <e$>',
    calls: 'cf.debug K\ncf.info K\n! cf.reserve K 99',
  },
  'count-min sketches': {
    fill: 'cms.initbydim K N 5 ; cms.incrby K <e$ 1>',
    calls: `
      cms.incrby K <e$ 1>
      cms.query K <e$>
      cms.merge K 2 K S
      cms.info K
      ! cms.initbydim K 9 9
      ! cms.initbyprob K 0.1 0.1`,
  },
  'top-k sketches': {
    fill: 'topk.reserve K 100 N 5 0.9 ; topk.add K <e$>',
    calls: `
      topk.add K <e$>
      topk.incrby K <e$ 3>
      topk.query K <e$>
      topk.count K <e$>
      topk.list K
      topk.info K
      ! topk.reserve K 9`,
  },
  digests: { calls: 'tdigest.info K\ntdigest.min K\ntdigest.max K\ntdigest.reset K\n! tdigest.create K' },
  places: { calls: '' },
  suggestions: { calls: '' },
};

/** Commands in a pipeline restart one by one, so a long pipeline adds nothing to the case of a single command. */
const isRelevant = (line: string): boolean => /\bK\b/.test(line) && !line.endsWith(';> ping');

export const COLD_KINDS = Object.entries(ADDITIONS).map(([kind, { fill, calls }]) => ({
  kind,
  fill: `${fill ?? KINDS[kind]!.fill} ; copy K S`,
  calls: `${KINDS[kind]?.calls ?? ''}\n${calls}`
    .split('\n')
    .map((line) => line.trim())
    .filter(isRelevant),
}));

/** Expands a line for keys of `n` elements. */
export function expand(line: string, n: number, repetitions = n): Commands {
  const text = line.replace(/^! /, '').replace(/\bR\b/g, String(repetitions));
  return parseCommands(text, line.includes('<') ? repetitions : n).map((args) =>
    args.map((arg) => Buffer.from(arg.replaceAll('`', '"'))),
  );
}
