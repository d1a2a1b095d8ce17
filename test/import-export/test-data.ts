/** Test data of every type for import and export, and writers that keep changing it. */

import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { realEnv } from '../../testkit/real-env.js';

const LIBRARY = `#!lua name=greetings
redis.register_function('greet', function() return 'hello' end)`;

/** Returns a name so long that a few thousand of them exceed what an export reads at once. */
function longName(kind: string, at: number): string {
  return `${kind} ${at}`.padEnd(400, '.');
}

/**
 * Returns commands that create `small` small keys of each type, and one large key of each type with
 * `elements` elements.
 */
export function commandsForAllTypes(small: number, elements: number): Argv[] {
  const many = <Arg>(argsAt: (at: number) => readonly Arg[]): Arg[] =>
    Array.from({ length: elements }, (_, at) => argsAt(at)).flat();
  const commands: Argv[] = [
    ['FUNCTION', 'LOAD', LIBRARY],
    ['SET', 'large:string', Buffer.alloc(5_000_000, 'some text ')],
    ['RPUSH', 'large:list', ...many((at) => [longName('element', at)])],
    ['SADD', 'large:set', ...many((at) => [longName('member', at)])],
    ['ZADD', 'large:zset', ...many((at) => [at / 2, longName('member', at)])],
    ['HSET', 'large:hash', ...many((at) => [longName('field', at), at])],
    ...many((at): Argv[] => [['XADD', 'large:stream', `${at + 1}-0`, 'field', at]]),
    ['XGROUP', 'CREATE', 'large:stream', 'group', '0'],
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', 10, 'STREAMS', 'large:stream', '>'],
  ];
  for (let at = 0; at < small; at++) commands.push(...smallKeys(at));
  return commands;
}

function smallKeys(at: number): Argv[] {
  const soon = 3_600_000 * (1 + (at % 50));
  return [
    ['SET', `string:${at}`, Buffer.from([0, 255, 13, 10, at % 256])],
    ['SET', `number:${at}`, at * 1000, 'PX', soon],
    ['RPUSH', `list:${at}`, 'a', at, '', 'c'.repeat(100)],
    ['SADD', `numbers:${at}`, 1, 2, at, 2 ** 40],
    ['SADD', `words:${at}`, 'x', 'y', at],
    ['ZADD', `zset:${at}`, 1.5, 'a', '-inf', 'b', at, 'c'],
    ['HSET', `hash:${at}`, 'a', 1, 'b', `value ${at}`],
    ['PEXPIRE', `hash:${at}`, soon],
    ['XADD', `stream:${at}`, `5-${at + 1}`, 'a', 'b', 'c', 'd'],
    ['PFADD', `count:${at}`, 'a', at],
  ];
}

/**
 * Makes changes that depend on the previous state, so that a lost, duplicated or reordered change is
 * detected.
 */
export class Writers {
  count = 0;
  private isStopped = false;
  private readonly end: Promise<void>;

  constructor(
    private readonly client: ReconnectingClient,
    /** Number of rounds between short pauses. */
    private readonly roundsPerBurst = 20,
  ) {
    this.end = this.run();
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.end;
    // Extend the remaining sessions so that they do not expire before the comparison.
    const sessions = Array.from({ length: 5 }, (_, at): Argv => ['PEXPIRE', `session:${at}`, 3_600_000]);
    await sendWithRetries(this.client, realEnv, sessions);
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      for (let round = 0; round < this.roundsPerBurst; round++)
        await sendWithRetries(this.client, realEnv, this.round(this.count++));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  private round(at: number): Argv[] {
    const key = at % 100;
    return [
      ['INCR', 'counter'],
      ['APPEND', `string:${key}`, at],
      ['RPUSH', 'queue:one', at],
      ['LMOVE', 'queue:one', 'queue:two', 'LEFT', 'RIGHT'],
      ['RPUSH', 'large:list', at],
      ['LPOP', 'large:list'],
      ['MULTI'],
      ['HINCRBY', 'large:hash', longName('field', key), at],
      ['ZINCRBY', 'large:zset', 0.5, longName('member', key)],
      ['EXEC'],
      ['SPOP', 'large:set'],
      ['XADD', 'large:stream', '*', 'at', at],
      ['XREADGROUP', 'GROUP', 'group', `consumer${key % 3}`, 'COUNT', 1, 'STREAMS', 'large:stream', '>'],
      ['EVAL', "return redis.call('incrby', KEYS[1], redis.call('incr', KEYS[2]))", 2, 'sum', 'part'],
      // Refreshed regularly, like a session, so it never expires at the source.
      ['SET', `session:${key % 5}`, at, 'PX', 600_000],
      ['DEL', `words:${key}`, `numbers:${key}`],
      ['SADD', `words:${key}`, at],
      ['RENAME', `words:${key}`, `numbers:${key}`],
    ];
  }
}
