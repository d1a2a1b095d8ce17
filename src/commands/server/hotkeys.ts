/**
 * HOTKEYS, as Redis 8.6 has it: which keys take the most time and the most bytes. Each node tells of the slots that it leads, so a cluster is
 * asked node by node; the answer is a list of one map, that the nodes' answers can be put together.
 */
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { isWord, parseInteger } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow } from '../core/command-spec.js';
import { syntaxError, wrongSubcommandUse } from '../core/errors.js';
import { forOperators } from '../core/operator-only.js';
import { helpReply } from '../core/text-replies.js';
import type { HotKeysOptions, HotKeysReport } from './node-admin.js';
import type { Session } from './session.js';

const SHARED = { since: '8.6.0', group: 'server', ...traits([], ['admin', 'noscript']) } as const;

const IN_PROGRESS = 'ERR hotkey tracking session already in progress';
const METRICS = 2;
const COUNT_DEFAULT = 10;
const COUNT_MAX = 64;
const SECONDS_MAX = 1_000_000;
const SAMPLE_MAX = 2 ** 31 - 1;

const start = {
  ...SHARED,
  name: 'hotkeys|start',
  summary: 'Begins to look for the keys of this node that take the most time, or the most bytes.',
  complexity: 'O(1)',
  arity: -2,
  local: forOperators(async (session, args) => {
    const { hotKeys } = session.node;
    if (hotKeys.isOn) return error(IN_PROGRESS);
    const options = optionsOf(args, session.port);
    const foreign = options.slots && (await firstForeign(session, options.slots));
    if (foreign !== undefined) return error(`ERR slot ${foreign} not handled by this node`);
    // Another client may have started while the slots' leaders were asked.
    if (hotKeys.isOn) return error(IN_PROGRESS);
    hotKeys.start(options);
    return OK;
  }),
} as const satisfies LocalRow;

function optionsOf(args: Args, port: Session['port']): HotKeysOptions {
  if (args.length < 4 || !isWord(args[2]!, 'metrics'))
    throw new CommandError('ERR METRICS parameter is required');
  const metrics = within(args[3]!, 1, METRICS, `METRICS count must be > 0 and <= ${METRICS}`);
  const chosen = args.slice(4, 4 + metrics);
  if (chosen.length < metrics)
    throw new CommandError('ERR METRICS count does not match number of metric types provided');
  const [isCpu, isNet] = [isChosen(chosen, 'cpu'), isChosen(chosen, 'net')];
  // Names that aren't known are passed over: later versions have more.
  if (!isCpu && !isNet) throw new CommandError('ERR METRICS no valid metrics passed. Supported: CPU|NET');
  let options: HotKeysOptions = {
    ...{ isCpu, isNet, count: COUNT_DEFAULT, seconds: 0, sample: 1, slots: undefined },
  };
  for (let at = 4 + metrics; at < args.length; ) {
    const [word, value] = [args[at]!, args[at + 1]];
    if (value === undefined) throw syntaxError();
    if (isWord(word, 'slots')) {
      if (port === 'plain') throw new CommandError('ERR SLOTS parameter cannot be used in non-cluster mode');
      if (options.slots !== undefined) throw new CommandError('ERR SLOTS parameter already specified');
      options = { ...options, slots: slotsOf(args, at + 1) };
      at += 2 + options.slots!.length;
      continue;
    }
    options = { ...options, ...numberOf(word, value) };
    at += 2;
  }
  return options;
}

function isChosen(metrics: Args, name: string): boolean {
  const count = metrics.filter((word) => isWord(word, name)).length;
  if (count > 1) throw new CommandError(`ERR METRICS ${name.toUpperCase()} defined more than once!`);
  return count === 1;
}

function numberOf(word: Buffer, value: Buffer): Partial<HotKeysOptions> {
  if (isWord(word, 'count'))
    return { count: within(value, 1, COUNT_MAX, `COUNT must be between 1 and ${COUNT_MAX}`) };
  if (isWord(word, 'duration'))
    return { seconds: within(value, 0, SECONDS_MAX, `DURATION must be between 0 and ${SECONDS_MAX}`) };
  if (isWord(word, 'sample'))
    return { sample: within(value, 1, SAMPLE_MAX, 'SAMPLE ratio must be positive') };
  throw syntaxError();
}

function slotsOf(args: Args, at: number): readonly number[] {
  const count = within(args[at]!, 1, HASH_SLOTS, `SLOTS count must be between 1 and ${HASH_SLOTS}`);
  const words = args.slice(at + 1, at + 1 + count);
  if (words.length < count) throw new CommandError('ERR not enough slot numbers provided');
  const slots = words.map((word) => within(word, 0, HASH_SLOTS - 1, 'Invalid or out of range slot'));
  if (new Set(slots).size < count) throw new CommandError('ERR duplicate slot number');
  return slots.sort((one, other) => one - other);
}

function within(bytes: Buffer, least: number, most: number, why: string): number {
  const value = Number(parseInteger(bytes) ?? Number.NaN);
  if (!(value >= least && value <= most)) throw new CommandError(`ERR ${why}`);
  return value;
}

async function firstForeign(session: Session, slots: readonly number[]): Promise<number | undefined> {
  const own = await ownRanges(session);
  return slots.find((slot) => !own.some(([first, last = first]) => slot >= first && slot <= last));
}

type Range = readonly [first: number, last?: number];

/** Hash slots that this node leads: keys of others are counted elsewhere, on either port. */
async function ownRanges({ node, table }: Session): Promise<readonly Range[]> {
  const led = (await table.ranges()).filter(({ leaderNodeId }) => leaderNodeId === node.nodeId);
  return joined(led.map(({ first, last }) => [first, last]));
}

/** Those that touch become one; one slot stands alone. */
function joined(ranges: readonly Range[]): readonly Range[] {
  const whole: [number, number][] = [];
  for (const [first, last = first] of ranges) {
    const before = whole.at(-1);
    if (before !== undefined && before[1] + 1 === first) before[1] = last;
    else whole.push([first, last]);
  }
  return whole.map(([first, last]) => (first === last ? [first] : [first, last]));
}

const stop = {
  ...SHARED,
  name: 'hotkeys|stop',
  summary: 'Ends the search for hot keys; what it has found stays.',
  complexity: 'O(1)',
  arity: 2,
  local: forOperators(({ node: { hotKeys } }) => {
    if (!hotKeys.isOn) return NULL;
    hotKeys.stop();
    return OK;
  }),
} as const satisfies LocalRow;

const reset = {
  ...SHARED,
  name: 'hotkeys|reset',
  summary: 'Forgets what the last search for hot keys has found.',
  complexity: 'O(1)',
  arity: 2,
  local: forOperators(({ node: { hotKeys } }) => {
    if (hotKeys.isOn) return error('ERR hotkey tracking session in progress, stop tracking first');
    hotKeys.reset();
    return OK;
  }),
} as const satisfies LocalRow;

const get = {
  ...SHARED,
  name: 'hotkeys|get',
  summary: 'Returns the hottest keys of this node that the last search has found, or has found so far.',
  complexity: 'O(K) where K is the number of hotkeys returned.',
  arity: 2,
  local: forOperators(async (session) => {
    const { report } = session.node.hotKeys;
    if (report === undefined) return NULL;
    const { slots } = report.options;
    const selected = slots === undefined ? await ownRanges(session) : joined(slots.map((slot) => [slot]));
    return array([map(fieldsOf(report, selected))]);
  }),
} as const satisfies LocalRow;

/** In Redis' order. Sums of the chosen slots are told where some were chosen, those of a sample where there is one. */
function fieldsOf(report: HotKeysReport, selected: readonly Range[]): readonly (readonly [Reply, Reply])[] {
  const { options, all, chosen, sampled, cpu, byMicros, byBytes } = report;
  const { isCpu, isNet, sample, slots } = options;
  const [areChosen, isSample] = [slots !== undefined, slots !== undefined && sample > 1];
  const fields: readonly (readonly [string, number | Reply, boolean])[] = [
    ['tracking-active', report.isOn ? 1 : 0, true],
    ['sample-ratio', sample, true],
    ['selected-slots', array(selected.map((range) => array(range.map((slot) => integer(slot!))))), true],
    ['sampled-commands-selected-slots-us', sampled.micros, isSample],
    ['all-commands-selected-slots-us', chosen.micros, areChosen],
    ['all-commands-all-slots-us', all.micros, true],
    ['net-bytes-sampled-commands-selected-slots', sampled.bytes, isSample],
    ['net-bytes-all-commands-selected-slots', chosen.bytes, areChosen],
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
    .filter(([, , isTold]) => isTold)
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
  ...traits([], ['loading', 'stale']),
  local: () =>
    helpReply('hotkeys', [
      'START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>]',
      '      [SLOTS <count> <slot> ...]',
      '    Begin to look for the <k> keys (10 if not given, 64 at most) that take the most time of the',
      '    processor, or the most bytes, for so many seconds or until STOP. SAMPLE looks at one of',
      '    <ratio> commands. SLOTS chooses hash slots, on the cluster port.',
      'GET',
      '    What has been found.',
      'STOP',
      '    End the search, and keep what it has found.',
      'RESET',
      '    Forget it.',
    ]),
} as const satisfies LocalRow;

export const hotkeysRow: LocalRow = {
  name: 'hotkeys',
  summary: 'A container for hotkeys tracking commands.',
  since: '8.6.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [get, help, reset, start, stop],
  local: (_session, args) => error(wrongSubcommandUse('hotkeys', args[1]!)),
};
