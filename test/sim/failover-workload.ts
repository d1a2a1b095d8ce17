/**
 * The workload of the failover scenario. Each client has keys of its own, so it can predict every reply: a
 * command that runs twice, out of order or not at all changes some later reply.
 *
 * After an error or a lost connection the keys' values are unknown, and the client moves on to new keys.
 */
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Command } from './workload.js';

/** These hash tags belong to the lower and the upper half of a table. */
const TAGS = ['{b}', '{a}'] as const;
const INCREMENT = "return redis.call('INCR', KEYS[1])";
const INCREMENT_BOTH = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}";
/** It is sent as a write, but the leader can answer it without logging it. */
const PEEK = "return tonumber(redis.call('GET', KEYS[1]) or 0)";
/** A leader declines to log a read of this many bytes. */
const LARGE_BYTES = 9000;

type Expected = number | string | null | readonly Expected[];

export interface FailoverWorkloadDeps {
  readonly random: Random;
  /** Called for each error reply, and with undefined for a command whose connection was closed. */
  onFailure(argv: readonly string[], error: string | undefined): void;
}

class Keys {
  readonly counts = [0, 0];
  pushed = 0;
  moved = 0;
  isValid = true;

  constructor(readonly prefix: string) {}

  name(half: number, what: string): string {
    return `${TAGS[half]}${this.prefix}:${what}`;
  }
}

export class FailoverWorkload {
  private keys: Keys | undefined;
  private session = '';
  private generation = 0;
  /** The rest of a sequence of commands, such as a MULTI block. */
  private readonly queued: Command[] = [];

  constructor(private readonly deps: FailoverWorkloadDeps) {}

  get isInTransaction(): boolean {
    return this.queued.length > 0;
  }

  next(session: string): Command {
    if (session !== this.session) this.queued.length = 0;
    if (session !== this.session || this.keys?.isValid !== true)
      this.keys = new Keys(`${++this.generation}${session}`);
    this.session = session;
    if (this.queued.length === 0) this.queued.push(...this.generate(this.keys));
    return this.queued.shift()!;
  }

  private generate(keys: Keys): readonly Command[] {
    const { random } = this.deps;
    const half = random.below(2);
    const counter = keys.name(half, 'count');
    const [list, done] = [keys.name(0, 'list'), keys.name(0, 'done')];
    const both = [keys.name(0, 'count'), keys.name(1, 'count')];
    const incrementBoth = (): number[] => [++keys.counts[0]!, ++keys.counts[1]!];
    const expect = (expected: Expected, ...argv: string[]): Command => this.command(keys, argv, expected);
    const increments = (names: readonly string[], results: Expected): readonly Command[] => [
      expect('OK', 'MULTI'),
      ...names.map((name) => expect('QUEUED', 'INCR', name)),
      expect(results, 'EXEC'),
    ];
    switch (random.below(17)) {
      case 0:
      case 1:
        return [expect(keys.counts[half] === 0 ? null : `${keys.counts[half]}`, 'GET', counter)];
      case 2:
        return [expect(keys.pushed === keys.moved ? null : `${keys.pushed}`, 'LINDEX', list, '-1')];
      case 3:
        return [expect(++keys.counts[half]!, 'EVAL', INCREMENT, '1', counter)];
      case 4:
        return [expect(keys.counts[half]!, 'EVAL', PEEK, '1', counter)];
      case 5:
        return increments([counter, counter], [++keys.counts[half]!, ++keys.counts[half]!]);
      case 6:
        return random.below(2) === 0
          ? increments(both, incrementBoth())
          : [expect(incrementBoth(), 'EVAL', INCREMENT_BOTH, '2', ...both)];
      case 7:
        return [expect(++keys.pushed - keys.moved, 'RPUSH', list, `${keys.pushed}`)];
      case 8:
        if (keys.moved === keys.pushed) return this.generate(keys);
        return [expect(`${++keys.moved}`, 'BLMOVE', list, done, 'LEFT', 'RIGHT', '10')];
      case 9:
        return [
          expect('OK', 'WATCH', counter),
          expect(++keys.counts[half]!, 'INCR', counter),
          ...increments([counter], null),
        ];
      case 10:
        return [
          expect(keys.counts[half]!, 'EVAL', PEEK, '1', counter),
          expect(++keys.counts[half]!, 'INCR', counter),
        ];
      case 11: {
        const [key, value] = [keys.name(half, 'large'), `${random.u32()}`.padEnd(LARGE_BYTES)];
        return [expect('OK', 'SET', key, value), expect(value, 'GET', key), expect(1, 'DEL', key)];
      }
      default:
        return [expect(++keys.counts[half]!, 'INCR', counter)];
    }
  }

  private command(keys: Keys, argv: readonly string[], expected: Expected): Command {
    const settle = (_outcome: unknown, reply: Reply | undefined): void => {
      if (reply === undefined || reply.kind === 'error') {
        keys.isValid = false;
        return this.deps.onFailure(argv, reply?.text);
      }
      const [actual, wanted] = [JSON.stringify(plain(reply)), JSON.stringify(expected)];
      if (keys.isValid && actual !== wanted)
        throw new Error(
          `not exactly once in order: ${argv.join(' ')} returned ${actual} instead of ${wanted}`,
        );
    };
    return { argv, settle };
  }
}

/** Converts a reply into a value that is easy to compare. */
export function plain(reply: Reply): unknown {
  if (reply.kind === 'array' || reply.kind === 'push') return reply.items.map(plain);
  if (reply.kind === 'integer') return Number(reply.value);
  if (reply.kind === 'bulk') return reply.bytes.toString();
  return reply.kind === 'null'
    ? null
    : reply.kind === 'simple' || reply.kind === 'error'
      ? reply.text
      : reply;
}
