/**
 * Counters in several slots that are incremented by both transactions and single commands, and read by both.
 *
 * A read must include every increment that was acknowledged before it started, and none that was sent after
 * it ended. This immediately reveals a lost, duplicated or delayed increment. The `left` and `right` counters
 * of a tag are always incremented together. A total is incremented with the first pair and copied to that
 * pair's slot, where the copy must never exceed the pair.
 */
import type { Random } from '../../src/runtime/random.js';

type Args = readonly string[];

/** Hash tags, which usually map to different slots. */
const TAGS = ['even', 'odd', 'third'];
/** Incremented together with the pair of the first tag. */
const TOTAL = '{total}';

interface Count {
  /** Number of increments that were sent and not rejected. */
  sent: number;
  acknowledged: number;
}

/** A command and a check of its reply. */
export interface CheckedCommand {
  readonly args: Args;
  check(found: readonly number[]): void;
}

export class TxnCounters {
  private readonly counts = new Map<string, Count>();

  constructor(
    private readonly random: Random,
    private readonly mayFlush: boolean,
    private readonly assertHolds: (holds: boolean, what: string) => void,
  ) {}

  /**
   * Returns increments in several slots for one transaction: either of the pairs or of the independent
   * counters.
   */
  incrementSeveral(): readonly CheckedCommand[] {
    const tags = TAGS.filter((_, at) => at !== this.random.below(TAGS.length + 1));
    if (this.random.below(2) === 0) return tags.map((tag) => this.increment(`{${tag}}free`));
    const pairs = tags.flatMap((tag) => [`{${tag}}left`, `{${tag}}right`]);
    return [...pairs, ...(tags.includes(TAGS[0]!) ? [TOTAL] : [])].map((key) => this.increment(key));
  }

  /** Returns a command that copies the total into the slot of the first pair. */
  copyTotal(): Args {
    return ['COPY', TOTAL, `{${TAGS[0]}}copy`, 'REPLACE'];
  }

  incrementOne(): CheckedCommand {
    return this.increment(`{${this.randomTag()}}free`);
  }

  /** Returns an atomic read of one slot's pair and copy. */
  readPair(): CheckedCommand {
    const tag = this.randomTag();
    const read = this.readCounters([`{${tag}}left`, `{${tag}}right`, `{${tag}}copy`]);
    return {
      ...read,
      check: (found) => {
        read.check(found);
        const [left, right, copied] = found as [number, number, number];
        this.assertHolds(
          left === right && copied <= left,
          `a pair is ${left} and ${right}, its copy ${copied}`,
        );
      },
    };
  }

  readOne(): CheckedCommand {
    return this.readCounters([`{${this.randomTag()}}${this.random.below(2) === 0 ? 'free' : 'right'}`]);
  }

  readAll(): CheckedCommand {
    return this.readCounters(
      TAGS.flatMap((tag) => ['left', 'right', 'free'].map((name) => `{${tag}}${name}`)),
    );
  }

  /** Records that a command was rejected and had no effect. */
  rejected({ args: [command, key] }: CheckedCommand): void {
    if (command === 'INCR') this.countOf(key!).sent--;
  }

  private randomTag(): string {
    return TAGS[this.random.below(TAGS.length)]!;
  }

  private countOf(key: string): Count {
    const known = this.counts.get(key) ?? { sent: 0, acknowledged: 0 };
    this.counts.set(key, known);
    return known;
  }

  private increment(key: string): CheckedCommand {
    const counter = this.countOf(key);
    const before = counter.acknowledged;
    counter.sent++;
    return {
      args: ['INCR', key],
      check: ([found]) => {
        counter.acknowledged++;
        this.assertWithin(key, found!, before + 1, counter.sent);
      },
    };
  }

  private readCounters(keys: readonly string[]): CheckedCommand {
    const before = keys.map((key) => this.countOf(key).acknowledged);
    return {
      args: ['MGET', ...keys],
      check: (found) =>
        keys.forEach((key, at) => {
          if (!key.endsWith('copy')) this.assertWithin(key, found[at]!, before[at]!, this.countOf(key).sent);
        }),
    };
  }

  private assertWithin(key: string, found: number, min: number, max: number): void {
    this.assertHolds(
      (min <= found || this.mayFlush) && found <= max,
      `${key} is ${found}, expected ${min} to ${max}`,
    );
  }
}
