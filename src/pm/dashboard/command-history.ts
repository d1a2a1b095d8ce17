/**
 * What commands did in the last hour, minute by minute, of all nodes together: calls, failures, latencies, errors by their code.
 *
 * Memory is bounded: `MINUTES` times `COMMANDS_MAX` histograms of a kilobyte, 6 MB at most. A typical cluster uses some twenty commands.
 */
import type { Activity, CommandActivity } from '../../cluster/activity.js';
import { Latencies } from './latency-histogram.js';
import { HOUR_MS } from './time-series.js';

const MINUTE_MS = 60_000;
export const MINUTES = HOUR_MS / MINUTE_MS;
const COMMANDS_MAX = 100;
const CODES_MAX = 64;
/** The name under which commands and error codes beyond these bounds are counted. */
const OTHERS = 'others';

interface Counts {
  calls: number;
  failed: number;
  readonly latencies: Latencies;
}

interface Minute {
  number: number;
  readonly commands: Map<string, Counts>;
  readonly errors: Map<string, number>;
}

export interface CommandTotal extends Readonly<Counts> {
  readonly name: string;
}

export class CommandHistory {
  private readonly minutes: readonly Minute[] = Array.from({ length: MINUTES }, () => ({
    number: -1,
    commands: new Map(),
    errors: new Map(),
  }));

  add(nowMs: number, { commands, errors }: Pick<Activity, 'commands' | 'errors'>): void {
    const minute = this.minute(Math.floor(nowMs / MINUTE_MS));
    for (const command of commands) count(minute, command);
    for (const error of errors) {
      const code = nameWithin(minute.errors, error.code, CODES_MAX);
      minute.errors.set(code, (minute.errors.get(code) ?? 0) + error.count);
    }
  }

  /** Totals of the present minute and those before it, `minutes` in all; the most called first. */
  totals(
    nowMs: number,
    minutes: number,
  ): { commands: readonly CommandTotal[]; errors: readonly (readonly [code: string, count: number])[] } {
    const present = Math.floor(nowMs / MINUTE_MS);
    const commands = new Map<string, Counts>();
    const errors = new Map<string, number>();
    for (const minute of this.minutes) {
      if (minute.number < 0 || minute.number <= present - minutes) continue;
      for (const [name, counts] of minute.commands) join(countsOf(commands, name), counts);
      for (const [code, number] of minute.errors) errors.set(code, (errors.get(code) ?? 0) + number);
    }
    return {
      commands: [...commands]
        .map(([name, counts]) => ({ name, ...counts }))
        .sort((a, b) => b.calls - a.calls),
      errors: [...errors].sort(([, a], [, b]) => b - a),
    };
  }

  private minute(number: number): Minute {
    const minute = this.minutes[number % MINUTES]!;
    if (minute.number === number) return minute;
    minute.number = number;
    minute.commands.clear();
    minute.errors.clear();
    return minute;
  }
}

function count({ commands }: Minute, command: CommandActivity): void {
  const counts = countsOf(commands, nameWithin(commands, command.name, COMMANDS_MAX));
  counts.calls += command.calls;
  counts.failed += command.failed;
  counts.latencies.add(command);
}

function join(counts: Counts, others: Counts): void {
  counts.calls += others.calls;
  counts.failed += others.failed;
  counts.latencies.join(others.latencies);
}

function countsOf(commands: Map<string, Counts>, name: string): Counts {
  let counts = commands.get(name);
  if (counts === undefined) {
    counts = { calls: 0, failed: 0, latencies: new Latencies() };
    commands.set(name, counts);
  }
  return counts;
}

function nameWithin(names: ReadonlyMap<string, unknown>, name: string, most: number): string {
  return names.has(name) || names.size < most ? name : OTHERS;
}
