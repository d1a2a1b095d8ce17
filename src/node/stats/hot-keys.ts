/**
 * HOTKEYS: finds the most expensive keys in the slots that this node leads, from the time that an operator
 * starts a measurement. The results are kept until they are reset or a new measurement starts.
 */
import type { HotKeysOptions, HotKeysReport, HotKeysView } from '../../commands/server/node-admin.js';
import type { Env, Timer } from '../../runtime/env.js';
import { type Random, seededRandom } from '../../runtime/random.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { fromKeyName, toKeyName } from '../../slot/model/key-encoding.js';
import type { CommandCost, CostWatcher } from './command-costs.js';
import type { ProcessStats } from './process-stats.js';

interface CostSum {
  micros: number;
  bytes: number;
}

interface Measurement {
  readonly options: HotKeysOptions;
  readonly slots: ReadonlySet<number> | undefined;
  readonly rng: Random;
  readonly startedAtMs: number;
  readonly startMonotonicMs: number;
  readonly cpuBefore: ReturnType<ProcessStats['cpu']>;
  /**
   * Totals for all commands with keys, for those in the selected hash slots, and for the sampled subset of
   * the latter.
   */
  readonly all: CostSum;
  readonly selected: CostSum;
  readonly sampled: CostSum;
  readonly byMicros: HeavyHitters;
  readonly byBytes: HeavyHitters;
}

export class HotKeys implements CostWatcher, HotKeysView {
  private measurement: Measurement | undefined;
  /** Duration of the measurement; undefined while it is running. */
  private durationMs: number | undefined;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs' | 'wallMs'>,
    private readonly stats: Pick<ProcessStats, 'cpu'>,
    /** Called when a measurement starts or stops. */
    private readonly onToggle: () => void,
  ) {}

  get isOn(): boolean {
    return this.measurement !== undefined && this.durationMs === undefined;
  }

  start(options: HotKeysOptions): void {
    const zeroSum = (): CostSum => ({ micros: 0, bytes: 0 });
    this.measurement = {
      options,
      slots: options.slots && new Set(options.slots),
      rng: seededRandom(this.env.wallMs()),
      startedAtMs: this.env.wallMs(),
      startMonotonicMs: this.env.monotonicMs(),
      cpuBefore: this.stats.cpu(),
      all: zeroSum(),
      selected: zeroSum(),
      sampled: zeroSum(),
      byMicros: new HeavyHitters(),
      byBytes: new HeavyHitters(),
    };
    this.durationMs = undefined;
    if (options.seconds > 0) this.timer = this.env.after(options.seconds * 1000, () => this.stop());
    this.onToggle();
  }

  stop(): void {
    if (this.measurement === undefined || !this.isOn) return;
    this.timer?.cancel();
    this.durationMs = this.env.monotonicMs() - this.measurement.startMonotonicMs;
    this.onToggle();
  }

  reset(): void {
    this.measurement = undefined;
  }

  record({ keys, micros, bytesIn, bytesOut }: CommandCost): void {
    const { options, slots, rng, all, selected, sampled, byMicros, byBytes } = this.measurement!;
    const bytes = bytesIn + bytesOut;
    add(all, micros, bytes);
    if (slots !== undefined && !slots.has(hash14(keys[0]!))) return;
    add(selected, micros, bytes);
    if (options.sample > 1 && rng.below(options.sample) > 0) return;
    add(sampled, micros, bytes);
    for (const key of keys) {
      const name = toKeyName(key);
      if (options.isCpu) byMicros.add(name, micros / keys.length);
      if (options.isNet) byBytes.add(name, bytes / keys.length);
    }
  }

  get report(): HotKeysReport | undefined {
    const { measurement } = this;
    if (measurement === undefined) return undefined;
    const { options, all, selected, sampled, cpuBefore, startedAtMs, startMonotonicMs } = measurement;
    const { user, system } = this.stats.cpu();
    const top = (hitters: HeavyHitters): HotKeysReport['byMicros'] =>
      hitters
        .top(options.count)
        .map(([name, weight]) => [fromKeyName(name), Math.round(weight * options.sample)] as const)
        .filter(([, weight]) => weight > 0);
    return {
      ...{ options, all, selected, sampled, startedAtMs, isOn: this.isOn },
      durationMs: this.durationMs ?? this.env.monotonicMs() - startMonotonicMs,
      cpu: { userMs: (user - cpuBefore.user) / 1000, systemMs: (system - cpuBefore.system) / 1000 },
      byMicros: top(measurement.byMicros),
      byBytes: top(measurement.byBytes),
    };
  }
}

function add(sum: CostSum, micros: number, bytes: number): void {
  sum.micros += micros;
  sum.bytes += bytes;
}

// `HeavyHitters` finds the names with the largest weights in bounded memory, using the weighted Misra-Gries
// algorithm. It is exact for up to `TRACKED_NAMES_MAX` names. Beyond that, the median weight is subtracted
// from all names. The total subtracted is added back to each reported weight, so a weight is never
// underestimated, and is overestimated by less than the sum of all weights divided by half of
// `TRACKED_NAMES_MAX`.

const TRACKED_NAMES_MAX = 16_384;

export class HeavyHitters {
  private weights = new Map<string, number>();
  private subtracted = 0;

  add(name: string, weight: number): void {
    this.weights.set(name, (this.weights.get(name) ?? 0) + weight);
    if (this.weights.size > TRACKED_NAMES_MAX) this.evictLighterHalf();
  }

  /** Returns the names with the largest weights, in descending order. */
  top(count: number): readonly (readonly [name: string, weight: number])[] {
    return [...this.weights]
      .sort(([nameA, weightA], [nameB, weightB]) => weightB - weightA || (nameA < nameB ? -1 : 1))
      .slice(0, count)
      .map(([name, weight]) => [name, weight + this.subtracted] as const);
  }

  private evictLighterHalf(): void {
    const median = Float64Array.from(this.weights.values()).sort()[TRACKED_NAMES_MAX / 2]!;
    const survivors = [...this.weights].filter(([, weight]) => weight > median);
    this.weights = new Map(survivors.map(([name, weight]) => [name, weight - median]));
    this.subtracted += median;
  }
}
