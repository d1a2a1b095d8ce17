/**
 * HOTKEYS: the keys that cost this node the most since an operator started the measurement, in slots that it leads. Results stay until they are reset
 * or a new measurement starts.
 */
import type { HotKeysOptions, HotKeysReport, HotKeysView } from '../../commands/server/node-admin.js';
import type { Env, Timer } from '../../runtime/env.js';
import { type Random, seededRandom } from '../../runtime/random.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { keyOf, nameOf } from '../../slot/model/key-encoding.js';
import type { CommandCost, CostWatcher } from './command-costs.js';
import type { ProcessFigures } from './process-stats.js';

interface Sum {
  micros: number;
  bytes: number;
}

interface Search {
  readonly options: HotKeysOptions;
  readonly slots: ReadonlySet<number> | undefined;
  readonly dice: Random;
  readonly startedAtMs: number;
  readonly beganMs: number;
  readonly cpuBefore: ReturnType<ProcessFigures['cpu']>;
  /** Sums over all commands with keys, over those in the chosen hash slots, and over the sampled ones among these. */
  readonly all: Sum;
  readonly chosen: Sum;
  readonly sampled: Sum;
  readonly byMicros: HeavyHitters;
  readonly byBytes: HeavyHitters;
}

export class HotKeys implements CostWatcher, HotKeysView {
  private search: Search | undefined;
  /** How long the measurement took; undefined while it runs. */
  private durationMs: number | undefined;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs' | 'wallMs'>,
    private readonly figures: Pick<ProcessFigures, 'cpu'>,
    /** Called when a measurement has begun or ended. */
    private readonly turned: () => void,
  ) {}

  get isOn(): boolean {
    return this.search !== undefined && this.durationMs === undefined;
  }

  start(options: HotKeysOptions): void {
    const nothing = (): Sum => ({ micros: 0, bytes: 0 });
    this.search = {
      options,
      slots: options.slots && new Set(options.slots),
      dice: seededRandom(this.env.wallMs()),
      startedAtMs: this.env.wallMs(),
      beganMs: this.env.monotonicMs(),
      cpuBefore: this.figures.cpu(),
      all: nothing(),
      chosen: nothing(),
      sampled: nothing(),
      byMicros: new HeavyHitters(),
      byBytes: new HeavyHitters(),
    };
    this.durationMs = undefined;
    if (options.seconds > 0) this.timer = this.env.after(options.seconds * 1000, () => this.stop());
    this.turned();
  }

  stop(): void {
    if (this.search === undefined || !this.isOn) return;
    this.timer?.cancel();
    this.durationMs = this.env.monotonicMs() - this.search.beganMs;
    this.turned();
  }

  reset(): void {
    this.search = undefined;
  }

  ran({ keys, micros, bytesIn, bytesOut }: CommandCost): void {
    const { options, slots, dice, all, chosen, sampled, byMicros, byBytes } = this.search!;
    const bytes = bytesIn + bytesOut;
    add(all, micros, bytes);
    if (slots !== undefined && !slots.has(hash14(keys[0]!))) return;
    add(chosen, micros, bytes);
    if (options.sample > 1 && dice.below(options.sample) > 0) return;
    add(sampled, micros, bytes);
    for (const key of keys) {
      const name = nameOf(key);
      if (options.isCpu) byMicros.add(name, micros / keys.length);
      if (options.isNet) byBytes.add(name, bytes / keys.length);
    }
  }

  get report(): HotKeysReport | undefined {
    const { search } = this;
    if (search === undefined) return undefined;
    const { options, all, chosen, sampled, cpuBefore, startedAtMs, beganMs } = search;
    const { user, system } = this.figures.cpu();
    const top = (heavy: HeavyHitters): HotKeysReport['byMicros'] =>
      heavy
        .top(options.count)
        .map(([name, weight]) => [keyOf(name), Math.round(weight * options.sample)] as const)
        .filter(([, weight]) => weight > 0);
    return {
      ...{ options, all, chosen, sampled, startedAtMs, isOn: this.isOn },
      durationMs: this.durationMs ?? this.env.monotonicMs() - beganMs,
      cpu: { userMs: (user - cpuBefore.user) / 1000, systemMs: (system - cpuBefore.system) / 1000 },
      byMicros: top(search.byMicros),
      byBytes: top(search.byBytes),
    };
  }
}

function add(sum: Sum, micros: number, bytes: number): void {
  sum.micros += micros;
  sum.bytes += bytes;
}

// The heaviest of any number of names, in bounded memory (Misra and Gries' frequent items, with weights): exact as long as there are no more
// than `NAMES_MAX`. Beyond that, the median weight is subtracted from all. All subtractions (`cut`) are added back to a reported weight, so it is
// never too low, and too high by less than the sum of all weights divided by half of `NAMES_MAX`.

const NAMES_MAX = 16_384;

export class HeavyHitters {
  private weights = new Map<string, number>();
  private cut = 0;

  add(name: string, weight: number): void {
    this.weights.set(name, (this.weights.get(name) ?? 0) + weight);
    if (this.weights.size > NAMES_MAX) this.cutHalf();
  }

  /** The heaviest names, in order. */
  top(count: number): readonly (readonly [name: string, weight: number])[] {
    return [...this.weights]
      .sort(([one, its], [other, others]) => others - its || (one < other ? -1 : 1))
      .slice(0, count)
      .map(([name, weight]) => [name, weight + this.cut] as const);
  }

  private cutHalf(): void {
    const median = Float64Array.from(this.weights.values()).sort()[NAMES_MAX / 2]!;
    const left = [...this.weights].filter(([, weight]) => weight > median);
    this.weights = new Map(left.map(([name, weight]) => [name, weight - median]));
    this.cut += median;
  }
}
