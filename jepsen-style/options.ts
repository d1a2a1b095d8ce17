/** Parses and validates the command line of the fault-injection harness. */
import { parseArgs } from 'node:util';
import type { Address } from '../testkit/resp-client.js';
import { OPERATIONS_MIN, TRANSACTIONS_MIN } from './checkers/validity.js';
import { NEMESES, type NemesisName } from './nemesis.js';

export const WORKLOADS = [
  'register',
  'set-counter',
  'strict',
  'wake-read',
  'async',
  'queue',
  'append',
  'bank',
  'moves',
  'everything',
] as const;
export type WorkloadName = (typeof WORKLOADS)[number];

export interface Options {
  /** Duration of the load and faults for each workload. Final reads and checking take extra time. */
  readonly timeMs: number;
  readonly workloads: readonly WorkloadName[];
  readonly nemesis: NemesisName;
  /** Number of faults that target a leader. The default depends on the nemesis. */
  readonly strikes: number | undefined;
  readonly seed: number;
  readonly nodes: number;
  /** Number of slots of the default table. */
  readonly slots: number;
  /** Keeps splitting, merging and moving slots during the run. */
  readonly changesSlots: boolean;
  /** Where the leaders of a table's slots are. The default depends on the workload and the seed. */
  readonly leaders: 'together' | 'apart' | undefined;
  readonly clients: number;
  /** Maximum number of operations per second for all clients together, or undefined for no limit. */
  readonly rate: number | undefined;
  readonly timeoutMs: number;
  /** Minimum number of acknowledged operations for a valid run. The default depends on the workload. */
  readonly operationsMin: number | undefined;
  readonly directory: string;
  readonly keep: boolean;
  /** Path of the `talus.js` that starts the cluster. Defaults to the one in this checkout. */
  readonly program: string | undefined;
  /** Lines of the form `key: value` to add to every node's configuration file. */
  readonly nodeSettings: readonly string[];
  readonly withoutPm: boolean;
  /**
   * `etcd` starts an etcd server, `etcd://host:port` uses an existing one, and undefined selects the embedded
   * store.
   */
  readonly metadata: string | undefined;
  readonly etcdStopHalf: boolean;
  readonly plantStaleRead: boolean;
  /** Addresses of servers that are already running. If empty, the harness starts a cluster. */
  readonly against: readonly Address[];
  /** Path of a recorded history to check instead of starting a run. */
  readonly check: string | undefined;
  readonly help: boolean;
}

export class OptionError extends Error {
  override readonly name = 'OptionError';
}

export const USAGE = `npm run jepsen -- [options]
  --time S              seconds of load and faults for each workload (default: 60)
  --workload W          register, set-counter, strict, wake-read, async, queue, append, bank, moves, everything
                        or all (default: all, which runs the first three, plus wake-read with pause or block)
  --nemesis N           kill, sever, pause, block, reset, part, mixed, power or none
                        (default: kill, or none with --against); power requires root
  --strikes N           number of faults that target a leader (default: depends on the nemesis)
  --seed N              random seed for faults and operations (default: from the clock)
  --program FILE        talus.js to start (default: the one in this checkout)
  --set KEY=VALUE       setting for every node, e.g. reads=index; can be repeated
  --nodes N             number of nodes (default: 3, or 4 for everything)
  --slots N             number of slots of the default table (default: 8, or 1 for everything)
  --reshape             keep splitting, merging and moving slots during the run
  --leaders L           together (on the table's home node) or apart
                        (default: apart, but together for strict with an even seed)
  --clients N           number of clients, spread over the nodes (default: 20)
  --rate N              operations per second, except at the start of a fault (default: no limit)
  --timeout-ms N        timeout of one operation (default: 3000)
  --operations-min N    acknowledged operations required for a valid run
                        (default: ${OPERATIONS_MIN}, or ${TRANSACTIONS_MIN} for transactions)
  --without-pm          kill the placement manager before the workload starts
  --metadata M          etcd (starts /usr/bin/etcd) or etcd://host:port
  --etcd-stop-half      stop that etcd permanently halfway through the run
  --plant stale-read    inject one stale GET reply, so the run must fail (alias: --stale-read-plant)
  --against H:P,H:P     test servers that are already running
  --check FILE          check a recorded history instead of starting a run
  --dir DIR             directory for histories, logs and data (default: ./data-jepsen)
  --keep                keep the files of a run that passed
exit code: 0 passed, 1 failed, 2 invalid`;

/** This workload chooses its own clients and faults. */
const EVERYTHING_OPTIONS = 'workload time seed nodes slots leaders set program metadata dir keep help'.split(
  ' ',
);

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;

export function parseOptions(args: readonly string[], defaultSeed: number): Options {
  const values = parseFlags(args);
  const against = (values.against ?? '').split(',').filter(Boolean).map(parseAddress);
  const isEverything = values.workload === 'everything';
  const inapplicable = Object.keys(values).find((name) => isEverything && !EVERYTHING_OPTIONS.includes(name));
  if (inapplicable !== undefined)
    throw new OptionError(`--${inapplicable} cannot be combined with --workload everything`);
  const nemesis = parseNemesis(values.nemesis ?? (against.length > 0 || isEverything ? 'none' : 'kill'));
  const options: Options = {
    timeMs: parseInteger('time', values.time ?? '60', 1) * 1000,
    workloads: parseWorkloads(values.workload ?? 'all', nemesis),
    nemesis,
    strikes: values.strikes === undefined ? undefined : parseInteger('strikes', values.strikes, 1),
    seed: parseInteger('seed', values.seed ?? `${defaultSeed}`, 0),
    nodes: parseInteger('nodes', values.nodes ?? (isEverything ? '4' : '3'), 1),
    slots: parseInteger('slots', values.slots ?? (isEverything ? '1' : '8'), 1),
    changesSlots: values.reshape === true,
    leaders: parseLeaders(values.leaders),
    clients: parseInteger('clients', values.clients ?? '20', 1),
    rate: values.rate === undefined ? undefined : parseInteger('rate', values.rate, 1),
    timeoutMs: parseInteger('timeout-ms', values['timeout-ms'] ?? '3000', 1),
    operationsMin:
      values['operations-min'] === undefined
        ? undefined
        : parseInteger('operations-min', values['operations-min'], 1),
    directory: values.dir ?? 'data-jepsen',
    keep: values.keep === true,
    program: values.program,
    nodeSettings: (values.set ?? []).map(parseSetting),
    withoutPm: values['without-pm'] === true,
    metadata: values.metadata,
    etcdStopHalf: values['etcd-stop-half'] === true,
    plantStaleRead: values['stale-read-plant'] === true || values.plant !== undefined,
    against,
    check: values.check,
    help: values.help === true,
  };
  if (values.plant !== undefined && values.plant !== 'stale-read')
    throw new OptionError('--plant only accepts stale-read');
  rejectConflicts(options);
  return options;
}

function parseFlags(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        time: TEXT,
        workload: TEXT,
        nemesis: TEXT,
        strikes: TEXT,
        set: { type: 'string', multiple: true },
        seed: TEXT,
        nodes: TEXT,
        slots: TEXT,
        reshape: FLAG,
        leaders: TEXT,
        clients: TEXT,
        rate: TEXT,
        'timeout-ms': TEXT,
        'operations-min': TEXT,
        dir: TEXT,
        keep: FLAG,
        program: TEXT,
        'without-pm': FLAG,
        metadata: TEXT,
        'etcd-stop-half': FLAG,
        plant: TEXT,
        'stale-read-plant': FLAG,
        against: TEXT,
        check: TEXT,
        help: FLAG,
      },
    }).values;
  } catch (error) {
    throw new OptionError((error as Error).message);
  }
}

function rejectConflicts(options: Options): void {
  if (options.nemesis === 'power' && options.etcdStopHalf)
    throw new OptionError('--etcd-stop-half cannot be combined with --nemesis power');
  if (options.rate !== undefined && (options.nemesis === 'power' || options.workloads.includes('async')))
    throw new OptionError('--rate cannot be combined with --nemesis power or --workload async');
  if (options.etcdStopHalf && options.metadata !== 'etcd') {
    throw new OptionError(
      '--etcd-stop-half requires --metadata etcd: the harness only stops an etcd that it started',
    );
  }
  if (options.changesSlots && (options.withoutPm || options.etcdStopHalf || options.nemesis === 'power'))
    throw new OptionError(
      '--reshape cannot be combined with --without-pm, --etcd-stop-half or --nemesis power',
    );
  if (options.against.length > 0 && needsOwnCluster(options)) {
    throw new OptionError(
      '--against cannot be combined with a nemesis, --reshape, --leaders, --without-pm, --set or --metadata',
    );
  }
  if (options.against.length > 0 && options.workloads.includes('async')) {
    throw new OptionError('--workload async creates a table, so it cannot be combined with --against');
  }
  if (options.plantStaleRead && !options.workloads.includes('register')) {
    throw new OptionError('--plant stale-read requires --workload register');
  }
}

/** Returns true if any option requires a cluster that the harness starts itself. */
function needsOwnCluster(options: Options): boolean {
  const { nemesis, changesSlots, leaders, withoutPm, metadata, nodeSettings } = options;
  const isConfigured = leaders !== undefined || metadata !== undefined || nodeSettings.length > 0;
  return nemesis !== 'none' || changesSlots || withoutPm || isConfigured;
}

function parseWorkloads(text: string, nemesis: NemesisName): readonly WorkloadName[] {
  const pausesNodes = nemesis === 'pause' || nemesis === 'block';
  if (text === 'all') return WORKLOADS.slice(0, pausesNodes ? 4 : 3);
  const known = WORKLOADS.find((name) => name === text);
  if (!known) throw new OptionError(`--workload ${text}: expected ${WORKLOADS.join(', ')} or all`);
  return [known];
}

function parseNemesis(text: string): NemesisName {
  const known = NEMESES.find((name) => name === text);
  if (!known) throw new OptionError(`--nemesis ${text}: expected one of ${NEMESES.join(', ')}`);
  return known;
}

function parseLeaders(text: string | undefined): Options['leaders'] {
  if (text === undefined || text === 'together' || text === 'apart') return text;
  throw new OptionError(`--leaders ${text}: expected together or apart`);
}

function parseSetting(text: string): string {
  const [, key, value] = /^([a-z][a-z-]*)=(.+)$/.exec(text) ?? [];
  if (key === undefined) throw new OptionError(`--set ${text}: expected key=value`);
  return `${key}: ${value}`;
}

function parseInteger(name: string, text: string, min: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value) || value < min)
    throw new OptionError(`--${name} ${text}: expected an integer of at least ${min}`);
  return value;
}

function parseAddress(text: string): Address {
  const colon = text.lastIndexOf(':');
  return { host: text.slice(0, colon), port: parseInteger('against', text.slice(colon + 1), 1) };
}
