/** Formats a comparison for the terminal. */

import { quantile } from '../report.js';
import {
  type Comparison,
  cpuUsPerCommand,
  isLowerBound,
  type LoadSpec,
  type Measurement,
  type SystemStats,
} from './comparison.js';

export function formatLoad({ mix, connections, pipeline, rate, via }: LoadSpec): string {
  const pipelined = pipeline === 1 ? '' : `, pipelines of ${pipeline}`;
  const paced = rate === undefined ? '' : ` at ${rate}/s`;
  const conns = `${connections} connection${connections === 1 ? '' : 's'}`;
  return `${mix.toUpperCase()}, ${conns}${pipelined}${paced}${via === 'one' ? '' : `, via ${via}`}`;
}

export function formatComparison(comparison: Comparison): string[] {
  const [talusResult] = comparison.systems;
  const head = `${formatLoad(comparison.load)} (${comparison.generator === 'own' ? 'built-in generator' : 'redis-benchmark'})`;
  return [head, ...comparison.systems.map((system) => formatSystem(system, talusResult!)), ''];
}

function formatSystem(system: SystemStats, talusResult: SystemStats): string {
  const median = (of: (one: Measurement) => number): string =>
    quantile(system.rounds.map(of), 0.5).toFixed(2);
  const isFirst = system === talusResult;
  const words = [
    `  ${system.name.padEnd(15)}`,
    `${Math.round(system.perSecond)}/s`.padStart(10),
    isFirst ? ''.padEnd(14) : ` ratio ${(talusResult.perSecond / system.perSecond).toFixed(2)}x`.padEnd(14),
    `p50 ${system.p50Ms.toFixed(2)} ms, p99 ${system.p99Ms.toFixed(2)} ms`.padEnd(34),
    `CPU: servers ${median((one) => one.serverCpu)} (${cpuUsPerCommand(system).toFixed(1)} us per command), generator ${median((one) => one.generatorCpu)}`,
  ];
  return words.join('') + warnings(system);
}

function warnings(system: SystemStats): string {
  const { rounds } = system;
  const errors = rounds.reduce((sum, round) => sum + round.errors, 0);
  const first = rounds.find(({ firstError }) => firstError !== undefined)?.firstError;
  const words = errors > 0 ? [`${errors} ERRORS, first ${first}`] : [];
  if (isLowerBound(system)) words.push('lower bound, because the generator was saturated');
  return words.length === 0 ? '' : `; ${words.join('; ')}`;
}
