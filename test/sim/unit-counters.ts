/**
 * Counters in several slots, which transactions and plain commands count up, and plain reads look at.
 *
 * What was answered before a look began is in what it finds, and nothing that was asked after it ended: so a counter shows at once whose
 * change was lost, done twice, or not yet to be seen. `left` and `right` of each slot only ever go up together, and with them one count for
 * all slots, of which slots get copies: who finds a copy finds what it counted.
 */
import type { Random } from '../../src/runtime/random.js';

type Line = readonly string[];

/** In as many slots as there are, mostly. */
const PLACES = ['even', 'odd', 'third'];
/** Goes up with the pair of the first place. */
const TOTAL = '{total}';

interface Count {
  /** Asked for, and not refused. */
  asked: number;
  replied: number;
}

/** A command, and what its answer must keep to. */
export interface Look {
  readonly line: Line;
  check(found: readonly number[]): void;
}

export class UnitCounters {
  private readonly counts = new Map<string, Count>();

  constructor(
    private readonly random: Random,
    private readonly must: (holds: boolean, what: string) => void,
  ) {}

  /** In several slots at once: pairs, or what everybody counts up. */
  countTogether(): readonly Look[] {
    const places = PLACES.filter((_, at) => at !== this.random.below(PLACES.length + 1));
    if (this.random.below(2) === 0) return places.map((place) => this.count(`{${place}}free`));
    const pairs = places.flatMap((place) => [`{${place}}left`, `{${place}}right`]);
    return [...pairs, ...(places.includes(PLACES[0]!) ? [TOTAL] : [])].map((key) => this.count(key));
  }

  /** What the pair of the first place has, or is about to have. */
  copied(): Line {
    return ['COPY', TOTAL, `{${PLACES[0]}}copy`, 'REPLACE'];
  }

  countAlone(): Look {
    return this.count(`{${this.somePlace()}}free`);
  }

  /** In one slot, at one moment. */
  lookAtPair(): Look {
    const place = this.somePlace();
    const look = this.look([`{${place}}left`, `{${place}}right`, `{${place}}copy`]);
    return {
      ...look,
      check: (found) => {
        look.check(found);
        const [left, right, copy] = found as [number, number, number];
        this.must(left === right && copy <= left, `a pair is ${left} and ${right}, its copy ${copy}`);
      },
    };
  }

  lookAtOne(): Look {
    return this.look([`{${this.somePlace()}}${this.random.below(2) === 0 ? 'free' : 'right'}`]);
  }

  lookAtAll(): Look {
    return this.look(PLACES.flatMap((place) => ['left', 'right', 'free'].map((name) => `{${place}}${name}`)));
  }

  /** Of a command that was asked for: it was not done. */
  rejected({ line: [command, key] }: Look): void {
    if (command === 'INCR') this.countOf(key!).asked--;
  }

  private somePlace(): string {
    return PLACES[this.random.below(PLACES.length)]!;
  }

  private countOf(key: string): Count {
    const known = this.counts.get(key) ?? { asked: 0, replied: 0 };
    this.counts.set(key, known);
    return known;
  }

  private count(key: string): Look {
    const count = this.countOf(key);
    const before = count.replied;
    count.asked++;
    return {
      line: ['INCR', key],
      check: ([found]) => {
        count.replied++;
        this.within(key, found!, before + 1, count.asked);
      },
    };
  }

  private look(keys: readonly string[]): Look {
    const before = keys.map((key) => this.countOf(key).replied);
    return {
      line: ['MGET', ...keys],
      check: (found) =>
        keys.forEach((key, at) => {
          if (!key.endsWith('copy')) this.within(key, found[at]!, before[at]!, this.countOf(key).asked);
        }),
    };
  }

  private within(key: string, found: number, least: number, most: number): void {
    this.must(least <= found && found <= most, `${key} is ${found}, not ${least} to ${most}`);
  }
}
