/** Transactions and scripts as loads, and plain commands to hold them beside: each makes what one client sends, and waits for, at a time. */
import { hash14, slotOfHash } from '../src/slot/model/hash-slot.js';
import { command, type Word } from './pipeline.js';

export interface UnitLoad {
  readonly name: string;
  /** The load whose figure this one's is divided by. */
  readonly beside?: string;
  readonly clients: number;
  make(random: (below: number) => number): readonly Buffer[];
}

const CLIENTS = 20;
const KEYS = 10_000;
const HOT_KEYS = 10;
const SCRIPT = "return redis.call('GET', KEYS[1])";

/** As BullMQ adds a job: most of its keys are the queue's, and one is built from a counter. */
const ADD_JOB = `local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[1] .. ':' .. id, 'name', 'send')
for i = 2, #KEYS do redis.call('LPUSH', KEYS[i], id) end
return id`;
/** As BullMQ ends a job: it is told which, and finds the keys that are the job's own. */
const END_JOB = `if redis.call('EXISTS', KEYS[1] .. ':' .. ARGV[1] .. ':lock') == 1 then return -1 end
redis.call('HSET', KEYS[1] .. ':' .. ARGV[1], 'finishedOn', 1)
for i = 2, #KEYS do redis.call('LPUSH', KEYS[i], ARGV[1]) end
return 0`;
const QUEUE_KEYS = ['id', 'wait', 'paused', 'meta', 'events', 'marker', 'delayed', 'prioritized'];

const sending = (...lines: readonly (readonly Word[])[]): readonly Buffer[] =>
  lines.map((words) => command(...words));
const transaction = (...lines: readonly (readonly Word[])[]): readonly Buffer[] =>
  sending(['MULTI'], ...lines, ['EXEC']);

export function unitLoads(slots: number): readonly UnitLoad[] {
  const slotOf = (key: string): number => slotOfHash(hash14(Buffer.from(key)), slots);
  const load = (name: string, make: UnitLoad['make'], beside?: string): UnitLoad => ({
    ...{ name, make, clients: CLIENTS },
    ...(beside !== undefined && { beside }),
  });
  const inTwoSlots = (random: (below: number) => number): readonly [string, string] => {
    for (;;) {
      const [one, other] = [`key:${random(KEYS)}`, `key:${random(KEYS)}`];
      if (slotOf(one) !== slotOf(other)) return [one, other];
    }
  };
  const hot = (random: (below: number) => number): readonly string[] => {
    const keys = new Set<string>();
    for (const count = 2 + random(2); keys.size < count; ) keys.add(`hot:${random(HOT_KEYS)}`);
    return [...keys];
  };
  const sameSets = Array.from({ length: 10 }, (_, at) => ['SET', `cache:${at}`, 'v']);
  const queueKeys = [QUEUE_KEYS.length, ...QUEUE_KEYS.map((key) => `queue:${key}`)];
  const [addJob, endJob] = [ADD_JOB, END_JOB].map((script) => ['EVAL', script, ...queueKeys]);
  return [
    load('two SETs', (random) => {
      const at = random(KEYS);
      return sending(['SET', `{${at}}a`, 'v'], ['SET', `{${at}}b`, 'v']);
    }),
    load(
      'MULTI of two SETs, one slot',
      (random) => {
        const at = random(KEYS);
        return transaction(['SET', `{${at}}a`, 'v'], ['SET', `{${at}}b`, 'v']);
      },
      'two SETs',
    ),
    load(
      'MULTI of two SETs, two slots',
      (random) => transaction(...inTwoSlots(random).map((key) => ['SET', key, 'v'])),
      'MULTI of two SETs, one slot',
    ),
    load(
      'MULTI of two GETs, two slots',
      (random) => transaction(...inTwoSlots(random).map((key) => ['GET', key])),
      'MULTI of two SETs, two slots',
    ),
    load(
      `MULTI of INCRs, 2 or 3 of ${HOT_KEYS} keys`,
      (random) => transaction(...hot(random).map((key) => ['INCR', key])),
      'MULTI of two SETs, two slots',
    ),
    load(
      `MULTI of an INCR and GETs, 2 or 3 of ${HOT_KEYS} keys`,
      (random) => transaction(...hot(random).map((key, at) => [at === 0 ? 'INCR' : 'GET', key])),
      'MULTI of two SETs, two slots',
    ),
    load('MULTI of the same 10 SETs', () => transaction(...sameSets)),
    load('EVAL as BullMQ adds a job', () => sending(addJob!)),
    {
      ...load('EVAL as BullMQ adds a job, 20 at once by one client', () =>
        sending(...Array(CLIENTS).fill(addJob!)),
      ),
      clients: 1,
    },
    {
      ...load('EVAL as BullMQ ends a job, 20 at once by one client', (random) =>
        sending(...Array.from({ length: CLIENTS }, () => [...endJob!, `${random(KEYS)}`])),
      ),
      clients: 1,
    },
    load('GET', (random) => sending(['GET', `key:${random(KEYS)}`])),
    load('EVAL of a GET', (random) => sending(['EVAL', SCRIPT, '1', `key:${random(KEYS)}`]), 'GET'),
  ];
}
