/** Data of every kind, and clients that go on changing it. */

import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { realEnv } from '../../testkit/real-env.js';

const LIBRARY = `#!lua name=greetings
redis.register_function('greet', function() return 'hello' end)`;

/** So long that a few thousand of them are more than an export reads at once. */
function longName(kind: string, at: number): string {
  return `${kind} ${at}`.padEnd(400, '.');
}

/** So many small keys, and a large one of each kind with so many elements. */
export function everyKind(small: number, elements: number): Argv[] {
  const many = <Word>(words: (at: number) => readonly Word[]): Word[] =>
    Array.from({ length: elements }, (_, at) => words(at)).flat();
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

/** Changes that depend on what was there before, so that one that is lost, doubled or out of place shows. */
export class Writers {
  count = 0;
  private isOver = false;
  private readonly end: Promise<void>;

  constructor(
    private readonly client: ReconnectingClient,
    /** Between two short rests. */
    private readonly roundsTogether = 20,
  ) {
    this.end = this.run();
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.end;
    // They live long enough to be compared, if they live.
    const sessions = Array.from({ length: 5 }, (_, at): Argv => ['PEXPIRE', `session:${at}`, 3_600_000]);
    await sendWithRetries(this.client, realEnv, sessions);
  }

  private async run(): Promise<void> {
    while (!this.isOver) {
      for (let one = 0; one < this.roundsTogether; one++)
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
      // Kept alive by its clients, as sessions are: it never dies at the source.
      ['SET', `session:${key % 5}`, at, 'PX', 600_000],
      ['DEL', `words:${key}`, `numbers:${key}`],
      ['SADD', `words:${key}`, at],
      ['RENAME', `words:${key}`, `numbers:${key}`],
    ];
  }
}
