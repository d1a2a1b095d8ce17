/**
 * Workload that keeps counting a fixed set of keys while slots split, merge and move. KEYS and SCAN must
 * return each key exactly once, and DBSIZE must be exact if the table has no other keys. In a
 * range-partitioned table, SCAN may return duplicates (`slot/state/scan/cursors.ts`).
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Outcome } from './history.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import { type Command, textOf } from './workload.js';

const RNG_PURPOSE = 950;
const LOADER_SETTINGS: ClientSettings = { pipeline: 16, thinkUsMax: 5000 };
const LOAD_MS_MAX = 30_000;
const STATIC_KEYS = 'still:*';

export interface KeyCountOptions {
  readonly client: ClientSettings;
  readonly keys: number;
  /** True if the table has no other keys. */
  readonly hasNoOtherKeys: boolean;
  shouldContinue(): boolean;
}

/** Creates the keys. Resolves with one client per machine; the clients are not started yet. */
export async function startKeyCountClients(
  sim: SimCluster,
  options: KeyCountOptions,
): Promise<readonly SimClient[]> {
  const names = Array.from({ length: options.keys }, (_, at) => STATIC_KEYS.replace('*', String(at))).sort();
  const left = [...names];
  const nextWrite = (): NextAction => {
    const key = left.pop();
    if (key === undefined) return undefined;
    return { argv: ['SET', key, 'v'], settle: (outcome) => void (outcome !== 'done' && left.push(key)) };
  };
  let loader: SimClient | undefined;
  await sim.wait('the static keys to be written', LOAD_MS_MAX, () => {
    if (loader?.ended === true && left.length === 0) return true;
    if (loader === undefined || loader.ended) {
      loader = new SimClient(RNG_PURPOSE, 1, sim, sim.rng(RNG_PURPOSE), LOADER_SETTINGS, nextWrite);
      loader.start();
    }
    return false;
  });
  return sim.machines.map(({ number }) => {
    const purpose = RNG_PURPOSE + number;
    const rng = sim.rng(purpose);
    const counter = new KeyCounter(sim, names, options, rng);
    return new SimClient(purpose, number, sim, rng, options.client, () => counter.next());
  });
}

class KeyCounter {
  /** Cursor of the SCAN in progress. */
  private cursor: string | undefined;
  private found: string[] = [];

  constructor(
    private readonly sim: SimCluster,
    private readonly names: readonly string[],
    private readonly options: KeyCountOptions,
    private readonly rng: Random,
  ) {}

  next(): NextAction {
    if (this.cursor !== undefined) return this.scan(this.cursor);
    if (!this.options.shouldContinue()) return undefined;
    const kind = this.rng.below(this.options.hasNoOtherKeys ? 3 : 2);
    if (kind === 0)
      return { argv: ['KEYS', STATIC_KEYS], settle: whenDone((reply) => this.check('KEYS', textsOf(reply))) };
    return kind === 1
      ? this.scan('0')
      : { argv: ['DBSIZE'], settle: whenDone((reply) => this.checkSize(reply)) };
  }

  /** If the command is rejected or lost, the same page is requested again. */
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
    return { argv: ['SCAN', from, 'MATCH', STATIC_KEYS, 'COUNT', String(1 + this.rng.below(40))], settle };
  }

  private check(command: string, all: readonly string[]): void {
    const { names, sim } = this;
    const mayRepeat = command === 'SCAN' && sim.scenario.by === 'range';
    const found = mayRepeat ? [...new Set(all)] : all;
    sim.counted(`${command} of keys that stay`);
    const isRight =
      found.length === names.length && [...found].sort().every((name, at) => name === names[at]);
    if (isRight) return;
    const twice = found.length - new Set(found).size;
    const missed = names.filter((name) => !found.includes(name)).length;
    throw new Error(`${command} returned ${twice} of ${names.length} keys twice, and missed ${missed}`);
  }

  private checkSize(reply: Reply): void {
    const { names, sim } = this;
    sim.counted('DBSIZE of keys that stay');
    if (reply.kind !== 'integer' || reply.value !== names.length)
      throw new Error(`DBSIZE of ${names.length} keys is ${JSON.stringify(reply)}`);
  }
}

function whenDone(check: (reply: Reply) => void): Command['settle'] {
  return (outcome: Outcome, reply: Reply | undefined): void => {
    if (outcome === 'done') check(reply!);
  };
}

function textsOf(reply: Reply): string[] {
  if (reply.kind !== 'array') throw new Error(`expected an array: ${JSON.stringify(reply)}`);
  return reply.items.map((item) => textOf(item)!);
}
