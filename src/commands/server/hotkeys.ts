/**
 * HOTKEYS, as in Redis 8.6: finds the keys that use the most CPU time or network bytes. Each node reports
 * only on the slots that it leads, so a cluster has to be queried node by node. The reply is a list with one
 * map, so that the replies of several nodes can be concatenated.
 */
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { isKeyword, parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { syntaxError, wrongSubcommandUse } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { helpReply } from '../core/text-replies.js';
import type { HotKeysOptions, HotKeysReport } from './node-admin.js';
import type { Session } from './session.js';

const SHARED = { since: '8.6.0', group: 'server', ...flagsAndCategories([], ['admin', 'noscript']) } as const;

const IN_PROGRESS = 'ERR hotkey tracking session already in progress';
const METRICS_MAX = 2;
const COUNT_DEFAULT = 10;
const COUNT_MAX = 64;
const SECONDS_MAX = 1_000_000;
const SAMPLE_MAX = 2 ** 31 - 1;

const start = {
  ...SHARED,
  name: 'hotkeys|start',
  summary: 'Starts tracking the keys on this node that use the most CPU time or network bytes.',
  complexity: 'O(1)',
  arity: -2,
  local: operatorOnly(async (session, args) => {
    const { hotKeys } = session.node;
    if (hotKeys.isOn) return error(IN_PROGRESS);
    const options = parseOptions(args, session.port);
    const slotNotLed = options.slots && (await firstSlotNotLed(session, options.slots));
    if (slotNotLed !== undefined) return error(`ERR slot ${slotNotLed} not handled by this node`);
    // Another client may have started a measurement while the slot leaders were being looked up.
    if (hotKeys.isOn) return error(IN_PROGRESS);
    hotKeys.start(options);
    return OK;
  }),
} as const satisfies LocalCommand;

function parseOptions(args: Args, port: Session['port']): HotKeysOptions {
  if (args.length < 4 || !isKeyword(args[2]!, 'metrics'))
    throw new CommandError('ERR METRICS parameter is required');
  const metrics = parseInRange(args[3]!, 1, METRICS_MAX, `METRICS count must be > 0 and <= ${METRICS_MAX}`);
  const metricArgs = args.slice(4, 4 + metrics);
  if (metricArgs.length < metrics)
    throw new CommandError('ERR METRICS count does not match number of metric types provided');
  const [isCpu, isNet] = [hasMetric(metricArgs, 'cpu'), hasMetric(metricArgs, 'net')];
  // Unknown metric names are ignored, because later Redis versions have more.
  if (!isCpu && !isNet) throw new CommandError('ERR METRICS no valid metrics passed. Supported: CPU|NET');
  let options: HotKeysOptions = {
    ...{ isCpu, isNet, count: COUNT_DEFAULT, seconds: 0, sample: 1, slots: undefined },
  };
  for (let at = 4 + metrics; at < args.length;) {
    const [arg, value] = [args[at]!, args[at + 1]];
    if (value === undefined) throw syntaxError();
    if (isKeyword(arg, 'slots')) {
      if (port === 'plain') throw new CommandError('ERR SLOTS parameter cannot be used in non-cluster mode');
      if (options.slots !== undefined) throw new CommandError('ERR SLOTS parameter already specified');
      options = { ...options, slots: parseSlots(args, at + 1) };
      at += 2 + options.slots!.length;
      continue;
    }
    options = { ...options, ...parseNumericOption(arg, value) };
    at += 2;
  }
  return options;
}

function hasMetric(metrics: Args, name: string): boolean {
  const count = metrics.filter((arg) => isKeyword(arg, name)).length;
  if (count > 1) throw new CommandError(`ERR METRICS ${name.toUpperCase()} defined more than once!`);
  return count === 1;
}

function parseNumericOption(arg: Buffer, value: Buffer): Partial<HotKeysOptions> {
  if (isKeyword(arg, 'count'))
    return { count: parseInRange(value, 1, COUNT_MAX, `COUNT must be between 1 and ${COUNT_MAX}`) };
  if (isKeyword(arg, 'duration'))
    return { seconds: parseInRange(value, 0, SECONDS_MAX, `DURATION must be between 0 and ${SECONDS_MAX}`) };
  if (isKeyword(arg, 'sample'))
    return { sample: parseInRange(value, 1, SAMPLE_MAX, 'SAMPLE ratio must be positive') };
  throw syntaxError();
}

function parseSlots(args: Args, at: number): readonly number[] {
  const count = parseInRange(args[at]!, 1, HASH_SLOTS, `SLOTS count must be between 1 and ${HASH_SLOTS}`);
  const slotArgs = args.slice(at + 1, at + 1 + count);
  if (slotArgs.length < count) throw new CommandError('ERR not enough slot numbers provided');
  const slots = slotArgs.map((arg) => parseInRange(arg, 0, HASH_SLOTS - 1, 'Invalid or out of range slot'));
  if (new Set(slots).size < count) throw new CommandError('ERR duplicate slot number');
  return slots.sort((a, b) => a - b);
}

function parseInRange(bytes: Buffer, min: number, max: number, message: string): number {
  const value = Number(parseInteger(bytes) ?? Number.NaN);
  if (!(value >= min && value <= max)) throw new CommandError(`ERR ${message}`);
  return value;
}

async function firstSlotNotLed(session: Session, slots: readonly number[]): Promise<number | undefined> {
  const led = await ledRanges(session);
  return slots.find((slot) => !led.some(([first, last = first]) => slot >= first && slot <= last));
}

type Range = readonly [first: number, last?: number];

/**
 * Returns the hash slots that this node leads. On either port, keys in other hash slots are counted by other
 * nodes.
 */
async function ledRanges({ node, table }: Session): Promise<readonly Range[]> {
  const led = (await table.ranges()).filter(({ leaderNodeId }) => leaderNodeId === node.nodeId);
  return mergeRanges(led.map(({ first, last }) => [first, last]));
}

/** Merges adjacent ranges. A range of a single hash slot is returned as one number. */
function mergeRanges(ranges: readonly Range[]): readonly Range[] {
  const merged: [number, number][] = [];
  for (const [first, last = first] of ranges) {
    const before = merged.at(-1);
    if (before !== undefined && before[1] + 1 === first) before[1] = last;
    else merged.push([first, last]);
  }
  return merged.map(([first, last]) => (first === last ? [first] : [first, last]));
}

const stop = {
  ...SHARED,
  name: 'hotkeys|stop',
  summary: 'Stops hot key tracking and keeps the results.',
  complexity: 'O(1)',
  arity: 2,
  local: operatorOnly(({ node: { hotKeys } }) => {
    if (!hotKeys.isOn) return NULL;
    hotKeys.stop();
    return OK;
  }),
} as const satisfies LocalCommand;

const reset = {
  ...SHARED,
  name: 'hotkeys|reset',
  summary: 'Discards the results of hot key tracking.',
  complexity: 'O(1)',
  arity: 2,
  local: operatorOnly(({ node: { hotKeys } }) => {
    if (hotKeys.isOn) return error('ERR hotkey tracking session in progress, stop tracking first');
    hotKeys.reset();
    return OK;
  }),
} as const satisfies LocalCommand;

const get = {
  ...SHARED,
  name: 'hotkeys|get',
  summary: 'Returns the hottest keys on this node from the current or last tracking session.',
  complexity: 'O(K) where K is the number of hotkeys returned.',
  arity: 2,
  local: operatorOnly(async (session) => {
    const { report } = session.node.hotKeys;
    if (report === undefined) return NULL;
    const { slots } = report.options;
    const selected =
      slots === undefined ? await ledRanges(session) : mergeRanges(slots.map((slot) => [slot]));
    return array([map(reportFields(report, selected))]);
  }),
} as const satisfies LocalCommand;

/**
 * Returns the fields of HOTKEYS GET in Redis' order. Totals for selected slots are included only with SLOTS,
 * and totals for the sample only if SAMPLE was also given.
 */
function reportFields(
  report: HotKeysReport,
  selectedRanges: readonly Range[],
): readonly (readonly [Reply, Reply])[] {
  const { options, all, selected, sampled, cpu, byMicros, byBytes } = report;
  const { isCpu, isNet, sample, slots } = options;
  const [hasSlotFilter, isSampled] = [slots !== undefined, slots !== undefined && sample > 1];
  const fields: readonly (readonly [string, number | Reply, boolean])[] = [
    ['tracking-active', report.isOn ? 1 : 0, true],
    ['sample-ratio', sample, true],
    [
      'selected-slots',
      array(selectedRanges.map((range) => array(range.map((slot) => integer(slot!))))),
      true,
    ],
    ['sampled-commands-selected-slots-us', sampled.micros, isSampled],
    ['all-commands-selected-slots-us', selected.micros, hasSlotFilter],
    ['all-commands-all-slots-us', all.micros, true],
    ['net-bytes-sampled-commands-selected-slots', sampled.bytes, isSampled],
    ['net-bytes-all-commands-selected-slots', selected.bytes, hasSlotFilter],
    ['net-bytes-all-commands-all-slots', all.bytes, true],
    ['collection-start-time-unix-ms', report.startedAtMs, true],
    ['collection-duration-ms', report.durationMs, true],
    ['total-cpu-time-user-ms', cpu.userMs, isCpu],
    ['total-cpu-time-sys-ms', cpu.systemMs, isCpu],
    ['total-net-bytes', sampled.bytes * sample, isNet],
    ['by-cpu-time-us', keysReply(byMicros), isCpu],
    ['by-net-bytes', keysReply(byBytes), isNet],
  ];
  return fields
    .filter(([, , isIncluded]) => isIncluded)
    .map(([name, value]) => [bulk(name), typeof value === 'number' ? integer(Math.floor(value)) : value]);
}

function keysReply(keys: HotKeysReport['byMicros']): Reply {
  return array(keys.flatMap(([key, weight]) => [bulk(key), integer(weight)]));
}

const help = {
  name: 'hotkeys|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '8.6.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('hotkeys', [
      'START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>]',
      '      [SLOTS <count> <slot> ...]',
      '    Start tracking the <k> keys (default: 10, maximum: 64) that use the most CPU time or network',
      '    bytes, for <seconds> or until STOP. SAMPLE measures only one in <ratio> commands.',
      '    SLOTS limits tracking to the given hash slots (cluster port only).',
      'GET',
      '    Return the results of the current or last tracking session.',
      'STOP',
      '    Stop tracking and keep the results.',
      'RESET',
      '    Discard the results.',
    ]),
} as const satisfies LocalCommand;

export const hotkeysCommand: LocalCommand = {
  name: 'hotkeys',
  summary: 'A container for hotkeys tracking commands.',
  since: '8.6.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [get, help, reset, start, stop],
  local: (_session, args) => error(wrongSubcommandUse('hotkeys', args[1]!)),
};
