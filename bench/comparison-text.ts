/** A comparison as lines for the screen. */
import {
  type Comparison,
  isLowerBound,
  type LoadSpec,
  type Measured,
  type PeerStats,
  serverMicrosOf,
} from './comparison.js';
import { quantile } from './report.js';

export function loadName({ mix, connections, pipeline, rate, via }: LoadSpec): string {
  const pipelined = pipeline === 1 ? '' : ` x ${pipeline} pipelined`;
  const paced = rate === undefined ? '' : ` at ${rate}/s`;
  const conns = `${connections} connection${connections === 1 ? '' : 's'}`;
  return `${mix.toUpperCase()}, ${conns}${pipelined}${paced}${via === 'one' ? '' : `, via ${via}`}`;
}

export function comparisonLines(comparison: Comparison): string[] {
  const [ours] = comparison.peers;
  const head = `${loadName(comparison.load)} (${comparison.generator === 'own' ? 'own generator' : 'redis-benchmark'})`;
  return [head, ...comparison.peers.map((peer) => peerLine(peer, ours!)), ''];
}

function peerLine(peer: PeerStats, ours: PeerStats): string {
  const median = (of: (one: Measured) => number): string => quantile(peer.rounds.map(of), 0.5).toFixed(2);
  const isOurs = peer === ours;
  const words = [
    `  ${peer.name.padEnd(15)}`,
    `${Math.round(peer.perSecond)}/s`.padStart(10),
    isOurs ? ''.padEnd(14) : `  ours ${(ours.perSecond / peer.perSecond).toFixed(2)}x`.padEnd(14),
    `p50 ${peer.p50Ms.toFixed(2)} ms, p99 ${peer.p99Ms.toFixed(2)} ms`.padEnd(34),
    `CPU: servers ${median((one) => one.serverCpu)} (${serverMicrosOf(peer).toFixed(1)} us a command), generator ${median((one) => one.generatorCpu)}`,
  ];
  return words.join('') + warnings(peer);
}

function warnings(peer: PeerStats): string {
  const { rounds } = peer;
  const errors = rounds.reduce((sum, round) => sum + round.errors, 0);
  const first = rounds.find(({ firstError }) => firstError !== undefined)?.firstError;
  const words = errors > 0 ? [`${errors} ERRORS, first ${first}`] : [];
  if (isLowerBound(peer)) words.push('the generator was busy: a lower bound');
  return words.length === 0 ? '' : `; ${words.join('; ')}`;
}
