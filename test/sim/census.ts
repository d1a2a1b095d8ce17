/**
 * Keys that nobody changes, counted all the time: KEYS and SCAN must give each of them once, and DBSIZE be exact where there are no other
 * keys, whatever becomes of the slots meanwhile. A SCAN of a table by range may give keys again (slot/state/scan/cursors.ts).
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Fate } from './history.js';
import { type ClientSettings, type Next, SimClient } from './sim-clients.js';
import { type Command, textOf } from './workload.js';
import type { World } from './world.js';

const PURPOSE = 950;
const MAKER: ClientSettings = { pipeline: 16, thinkUsMax: 5000 };
const MAKE_MS_MAX = 30_000;
const STILL = 'still:*';

export interface CensusOptions {
  readonly client: ClientSettings;
  readonly keys: number;
  /** There are no others in the table. */
  readonly isAlone: boolean;
  goesOn(): boolean;
}

/** Makes the keys; resolves with a client for each machine, not started. */
export async function startCensus(world: World, options: CensusOptions): Promise<readonly SimClient[]> {
  const names = Array.from({ length: options.keys }, (_, at) => STILL.replace('*', String(at))).sort();
  const left = [...names];
  const make = (): Next => {
    const key = left.pop();
    if (key === undefined) return undefined;
    return { argv: ['SET', key, 'v'], settle: (fate) => void (fate !== 'done' && left.push(key)) };
  };
  let maker: SimClient | undefined;
  await world.wait('keys to be counted', MAKE_MS_MAX, () => {
    if (maker?.ended === true && left.length === 0) return true;
    if (maker === undefined || maker.ended) {
      maker = new SimClient(PURPOSE, 1, world, world.rng(PURPOSE), MAKER, make);
      maker.start();
    }
    return false;
  });
  return world.machines.map(({ number }) => {
    const purpose = PURPOSE + number;
    const rng = world.rng(purpose);
    const counter = new Counter(world, names, options, rng);
    return new SimClient(purpose, number, world, rng, options.client, () => counter.next());
  });
}

class Counter {
  /** Of a SCAN under way. */
  private cursor: string | undefined;
  private found: string[] = [];

  constructor(
    private readonly world: World,
    private readonly names: readonly string[],
    private readonly options: CensusOptions,
    private readonly rng: Random,
  ) {}

  next(): Next {
    if (this.cursor !== undefined) return this.scan(this.cursor);
    if (!this.options.goesOn()) return undefined;
    const kind = this.rng.below(this.options.isAlone ? 3 : 2);
    if (kind === 0)
      return { argv: ['KEYS', STILL], settle: whenDone((reply) => this.check('KEYS', textsOf(reply))) };
    return kind === 1
      ? this.scan('0')
      : { argv: ['DBSIZE'], settle: whenDone((reply) => this.checkSize(reply)) };
  }

  /** Refused or lost: the same page is asked for again. */
  private scan(from: string): Command {
    this.cursor = from;
    const settle = whenDone((reply) => {
      const [cursor, page] = reply.kind === 'array' ? reply.items : [];
      this.found.push(...textsOf(page!));
      this.cursor = textOf(cursor!)!;
      if (this.cursor !== '0') return;
      this.cursor = undefined;
      this.check('SCAN', this.found.splice(0));
    });
    return { argv: ['SCAN', from, 'MATCH', STILL, 'COUNT', String(1 + this.rng.below(40))], settle };
  }

  private check(command: string, all: readonly string[]): void {
    const { names, world } = this;
    const mayRepeat = command === 'SCAN' && world.scenario.by === 'range';
    const found = mayRepeat ? [...new Set(all)] : all;
    world.counted(`${command} of keys that stay`);
    const isRight =
      found.length === names.length && [...found].sort().every((name, at) => name === names[at]);
    if (isRight) return;
    const twice = found.length - new Set(found).size;
    const missed = names.filter((name) => !found.includes(name)).length;
    throw new Error(`${command} gave ${twice} of ${names.length} keys again, and missed ${missed}`);
  }

  private checkSize(reply: Reply): void {
    const { names, world } = this;
    world.counted('DBSIZE of keys that stay');
    if (reply.kind !== 'integer' || reply.value !== names.length)
      throw new Error(`DBSIZE of ${names.length} keys is ${JSON.stringify(reply)}`);
  }
}

function whenDone(check: (reply: Reply) => void): Command['settle'] {
  return (fate: Fate, reply: Reply | undefined): void => {
    if (fate === 'done') check(reply!);
  };
}

function textsOf(reply: Reply): string[] {
  if (reply.kind !== 'array') throw new Error(`no array: ${JSON.stringify(reply)}`);
  return reply.items.map((item) => textOf(item)!);
}
