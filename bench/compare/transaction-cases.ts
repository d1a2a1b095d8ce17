/** Transactions, scripts and the plain commands to compare them with. Used on real and simulated clusters. */
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { command } from '../load/pipelined-client.js';
import { type Command, times } from './suite.js';
import type { RandomBelow, ThroughputCase } from './throughput.js';

type Operation = (random: RandomBelow) => readonly Command[];

const CLIENTS = 20;
const KEYS = 10_000;
const HOT_KEYS = 10;

/** Models how BullMQ adds a job: most keys belong to the queue, and one is derived from a counter. */
const ADD_JOB = `local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[1] .. ':' .. id, 'name', 'send')
for i = 2, #KEYS do redis.call('LPUSH', KEYS[i], id) end
return id`;
/** Models how BullMQ finishes a job: the job's keys are derived from an argument. */
const FINISH_JOB = `if redis.call('EXISTS', KEYS[1] .. ':' .. ARGV[1] .. ':lock') == 1 then return -1 end
redis.call('HSET', KEYS[1] .. ':' .. ARGV[1], 'finishedOn', 1)
for i = 2, #KEYS do redis.call('LPUSH', KEYS[i], ARGV[1]) end
return 0`;
const QUEUE_KEYS = 'id wait paused meta events marker delayed prioritized'
  .split(' ')
  .map((key) => `queue:${key}`);

const evalOnQueue = (script: string): Command => ['EVAL', script, QUEUE_KEYS.length, ...QUEUE_KEYS];
const multi = (commands: readonly Command[]): readonly Command[] => [['MULTI'], ...commands, ['EXEC']];
const set = (key: string): Command => ['SET', key, 'v'];
const setPair = (tag: number): readonly Command[] => [set(`{${tag}}a`), set(`{${tag}}b`)];

function hotKeys(random: RandomBelow): readonly string[] {
  const keys = new Set<string>();
  for (const count = 2 + random(2); keys.size < count;) keys.add(`hot:${random(HOT_KEYS)}`);
  return [...keys];
}

export function transactionCases(slots: number): readonly ThroughputCase[] {
  const slotOf = (key: string): number => slotOfHash(hash14(Buffer.from(key)), slots);
  const crossSlotKeys = (random: RandomBelow): readonly string[] => {
    const keys = times(2, () => `key:${random(KEYS)}`);
    return slotOf(keys[0]!) === slotOf(keys[1]!) ? crossSlotKeys(random) : keys;
  };
  const incrFirst = (key: string, at: number): Command => [at === 0 ? 'INCR' : 'GET', key];
  const finishJobs: Operation = (r) => times(CLIENTS, () => [...evalOnQueue(FINISH_JOB), r(KEYS)]);
  const [oneSlot, twoSlots] = ['MULTI of two SETs, one slot', 'MULTI of two SETs, two slots'];
  const hot = `2 or 3 of ${HOT_KEYS} keys`;
  const cases: readonly [name: string, Operation, relativeTo?: string | undefined, clients?: number][] = [
    ['Two SETs', (r) => setPair(r(KEYS))],
    [oneSlot, (r) => multi(setPair(r(KEYS))), 'Two SETs'],
    [twoSlots, (r) => multi(crossSlotKeys(r).map(set)), oneSlot],
    ['MULTI of two GETs, two slots', (r) => multi(crossSlotKeys(r).map((key) => ['GET', key])), twoSlots],
    [`MULTI of INCRs, ${hot}`, (r) => multi(hotKeys(r).map((key) => ['INCR', key])), twoSlots],
    [`MULTI of an INCR and GETs, ${hot}`, (r) => multi(hotKeys(r).map(incrFirst)), twoSlots],
    ['MULTI of the same 10 SETs', () => multi(times(10, (n) => set(`cache:${n}`)))],
    ['EVAL that adds a job', () => [evalOnQueue(ADD_JOB)]],
    [
      'EVAL that adds a job, one client, pipeline of 20',
      () => times(CLIENTS, () => evalOnQueue(ADD_JOB)),
      undefined,
      1,
    ],
    ['EVAL that finishes a job, one client, pipeline of 20', finishJobs, undefined, 1],
    ['GET', (r) => [['GET', `key:${r(KEYS)}`]]],
    ['EVAL of a GET', (r) => [['EVAL', "return redis.call('GET', KEYS[1])", 1, `key:${r(KEYS)}`]], 'GET'],
  ];
  return cases.map(([name, create, relativeTo, clients = CLIENTS]) => {
    return { name, relativeTo, clients, operation: (r) => create(r).map((args) => command(...args)) };
  });
}
