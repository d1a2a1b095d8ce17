/**
 * LATENCY: reports latency spikes and per-command latency histograms for this node.
 *
 * A spike is a call that reached `latency-monitor-threshold`. There are two event classes: `fast-command` for
 * commands with the Redis flag `fast`, and `command` for all others.
 */
import { array, bulk, error, integer, map, type Reply } from '../../resp/reply.js';
import { plural } from '../../util/plural.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { wrongSubcommandUse } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { helpReply, textReply } from '../core/text-replies.js';
import { latencyGraph } from './latency-graph.js';
import type { LatencySpike, SpikeSeries } from './node-admin.js';
import type { Session } from './session.js';

const ADMIN = { group: 'server', ...flagsAndCategories([], ['admin', ...CONNECTION_FLAGS]) } as const;

const latest = {
  name: 'latency|latest',
  summary: 'Returns the latest latency samples for all events.',
  since: '2.8.13',
  complexity: 'O(1)',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) =>
    array(
      session.node.spikes.series().map(({ event, maxMs, spikes }) => {
        const { atSeconds, ms } = spikes.at(-1)!;
        return array([bulk(event), integer(atSeconds), integer(ms), integer(maxMs)]);
      }),
    ),
  ),
} as const satisfies LocalCommand;

const history = {
  name: 'latency|history',
  summary: 'Returns timestamp-latency samples for an event.',
  since: '2.8.13',
  complexity: 'O(1)',
  arity: 3,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    const spikes = findSeries(session, args[2]!)?.spikes ?? [];
    return array(spikes.map(({ atSeconds, ms }) => array([integer(atSeconds), integer(ms)])));
  }),
} as const satisfies LocalCommand;

const reset = {
  name: 'latency|reset',
  summary: 'Resets the latency data for one or more events.',
  since: '2.8.13',
  complexity: 'O(1)',
  arity: -2,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    const events = args.slice(2).map(String);
    return integer(session.node.spikes.reset(events.length === 0 ? undefined : events));
  }),
} as const satisfies LocalCommand;

const graph = {
  name: 'latency|graph',
  summary: 'Returns a latency graph for an event.',
  since: '2.8.13',
  complexity: 'O(1)',
  arity: 3,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    const series = findSeries(session, args[2]!);
    if (series === undefined) {
      throw new CommandError(`ERR No samples available for event '${args[2]!.toString('latin1')}'`);
    }
    return textReply(latencyGraph(series, Math.floor(session.node.wallMs() / 1000)));
  }),
} as const satisfies LocalCommand;

function findSeries(session: Session, event: Buffer): SpikeSeries | undefined {
  const name = event.toString();
  return session.node.spikes.series().find((series) => series.event === name);
}

const doctor = {
  name: 'latency|doctor',
  summary: 'Returns a human-readable latency analysis report.',
  since: '2.8.13',
  complexity: 'O(1)',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) => textReply(doctorReport(session))),
} as const satisfies LocalCommand;

function doctorReport({ node }: Session): string {
  const { thresholdMs } = node.spikes;
  const series = node.spikes.series();
  if (thresholdMs === 0 && series.length === 0) {
    return 'Latency monitoring is disabled. Enable it on this node with CONFIG SET latency-monitor-threshold <milliseconds>.\n';
  }
  if (series.length === 0) return `No command took ${thresholdMs} ms or more on this node.\n`;
  const lines = series.map(({ event, maxMs, spikes }) => {
    const meanMs = Math.round(spikes.reduce((sum, { ms }) => sum + ms, 0) / spikes.length);
    return `${event}: ${plural(spikes.length, 'spike')}, average ${meanMs} ms, maximum ${maxMs} ms, ${frequency(spikes)}.`;
  });
  return `${[
    ...lines,
    '',
    'Use SLOWLOG GET to list the slow commands. If all commands are slow, even those that access little data,',
    "check the node's shared resources: its disk (writes wait for a sync), its CPU, and the network to its peers.",
  ].join('\n')}\n`;
}

function frequency(spikes: readonly LatencySpike[]): string {
  if (spikes.length === 1) return 'once';
  const seconds = spikes.at(-1)!.atSeconds - spikes[0]!.atSeconds;
  return `every ${Math.round(seconds / (spikes.length - 1))} s`;
}

const histogram = {
  name: 'latency|histogram',
  summary: 'Returns the cumulative distribution of latencies of a subset or all commands.',
  since: '7.0.0',
  complexity: 'O(N) where N is the number of commands with latency information being retrieved.',
  arity: -2,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    const commands = args.slice(2).map((name) => name.toString().toLowerCase());
    const times = session.node.callTimes(commands.length === 0 ? undefined : commands);
    return map(
      times.map(({ command, calls, cumulativeCalls }) => {
        const buckets = map(
          cumulativeCalls.map(([micros, count]) => [integer(micros), integer(count)] as const),
        );
        return [
          bulk(command),
          map([
            [bulk('calls'), integer(calls)],
            [bulk('histogram_usec'), buckets],
          ]),
        ] as const;
      }),
    );
  }),
} as const satisfies LocalCommand;

const help = {
  name: 'latency|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '2.8.13',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('latency', [
      'DOCTOR',
      '    Return a human-readable latency analysis report.',
      'GRAPH <event>',
      '    Return an ASCII graph of the latency spikes of <event>.',
      'HISTOGRAM [<command> ...]',
      '    Return a cumulative latency histogram for the given commands (default: all).',
      'HISTORY <event>',
      '    Return the time and latency of each spike of <event>.',
      'LATEST',
      '    Return the latest spike and the all-time maximum of each event.',
      'RESET [<event> ...]',
      '    Reset the latency data of the given events (default: all).',
    ]),
} as const satisfies LocalCommand;

export const latencyCommand: LocalCommand = {
  name: 'latency',
  summary: 'A container for latency diagnostics commands.',
  since: '2.8.13',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [doctor, graph, help, histogram, history, latest, reset],
  local: (_session, args: Args): Reply => error(wrongSubcommandUse('latency', args[1]!)),
};
