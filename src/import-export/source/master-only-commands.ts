/**
 * Translates commands that Redis and Valkey accept only from their master into equivalent commands that an
 * ordinary client can send.
 *
 * A live import receives the master's replication stream, but writes to Talus as an ordinary client, so it
 * cannot forward these commands unchanged.
 */
import type { Argv } from '../client/command-encoding.js';
import { commandName } from '../target/key-finder.js';

/** Returns client commands with the same effect. Returns none if the command had no effect on the source. */
export function toClientCommands(argv: Argv): readonly Argv[] {
  switch (commandName(argv)) {
    case 'xadd':
      return translateXadd(argv);
    case 'xtrim':
      return [['XTRIM', argv[1]!, ...parseStreamOptions(argv).trim]];
    case 'bf.insert':
      return [translateBloomInsert(argv)];
    default:
      return [argv];
  }
}

function lowercaseArg(argv: Argv, at: number): string {
  return String(argv[at]).toLowerCase();
}

interface StreamOptions {
  /** The trimming options, in a form that a client can send. */
  readonly trim: Argv;
  /** IDMP or IDMPAUTO with its arguments. */
  readonly idempotence: Argv;
  /** True if NOMKSTREAM was given. */
  readonly needsStream: boolean;
  /** The index of the first argument that is not an option. */
  readonly end: number;
}

/**
 * Parses the options of XADD or XTRIM. A master replaces an approximate threshold with the exact one that it
 * reached but keeps LIMIT. A client may not combine the two, so LIMIT is dropped in that case.
 */
function parseStreamOptions(argv: Argv): StreamOptions {
  let trim: Argv = [];
  let limit: Argv = [];
  let idempotence: Argv = [];
  let isApproximate = false;
  let needsStream = false;
  let at = 2;
  const take = (count: number): Argv => {
    at += count;
    return argv.slice(at - count, at);
  };
  for (;;) {
    const option = lowercaseArg(argv, at);
    if (option === 'maxlen' || option === 'minid') {
      isApproximate = lowercaseArg(argv, at + 1) === '~';
      trim = trim.concat(take(isApproximate || lowercaseArg(argv, at + 1) === '=' ? 3 : 2));
    } else if (option === 'delref' || option === 'acked') trim = trim.concat(take(1));
    else if (option === 'limit') limit = take(2);
    else if (option === 'idmp' || option === 'idmpauto') idempotence = take(option === 'idmp' ? 3 : 2);
    else if (option === 'nomkstream' || option === 'keepref') {
      needsStream ||= option === 'nomkstream';
      at++;
    } else return { trim: isApproximate ? [...trim, ...limit] : trim, idempotence, needsStream, end: at };
  }
}

/**
 * Translates XADD. An idempotent XADD is replicated with the ID that the master chose, or with `*` if the
 * master rejected it as a duplicate.
 */
function translateXadd(argv: Argv): readonly Argv[] {
  const { trim, idempotence, needsStream, end } = parseStreamOptions(argv);
  const [key, id] = [argv[1]!, argv[end]!];
  const [option, producer, name] = idempotence;
  if (option !== undefined && String(id) === '*') return [];
  const add = (options: Argv): Argv => [
    'XADD',
    key,
    ...(needsStream ? ['NOMKSTREAM'] : []),
    ...options,
    ...argv.slice(end),
  ];
  if (name === undefined) return [add(trim)];
  // XIDMPRECORD requires the entry to exist, so trim last.
  const commands: Argv[] = [add([]), ['XIDMPRECORD', key, producer!, name, id]];
  const trims = trim.some((_, at) => ['maxlen', 'minid'].includes(lowercaseArg(trim, at)));
  return trims ? [...commands, ['XTRIM', key, ...trim]] : commands;
}

/** Options that tune valkey-bloom's own hashing and scaling, which are dropped. Each has one argument. */
const VALKEY_BLOOM_OPTIONS: ReadonlySet<string> = new Set(['tightening', 'seed', 'validatescaleto']);

/** Returns the options of BF.INSERT by name, and the index of ITEMS or of the end of the command. */
function parseBloomOptions(argv: Argv): { readonly options: Map<string, Argv>; readonly end: number } {
  const options = new Map<string, Argv>();
  let at = 2;
  while (at < argv.length && lowercaseArg(argv, at) !== 'items') {
    const option = lowercaseArg(argv, at);
    const length = option === 'nocreate' || option === 'nonscaling' ? 1 : 2;
    options.set(option, argv.slice(at, at + length));
    at += length;
  }
  return { options, end: at };
}

/**
 * valkey-bloom replicates the creation of every filter as BF.INSERT with all parameters, and without ITEMS if
 * the filter is empty.
 */
function translateBloomInsert(argv: Argv): Argv {
  const { options, end } = parseBloomOptions(argv);
  for (const option of VALKEY_BLOOM_OPTIONS) options.delete(option);
  const [error, capacity] = [options.get('error')?.[1], options.get('capacity')?.[1]];
  if (end < argv.length || error === undefined || capacity === undefined)
    return ['BF.INSERT', argv[1]!, ...[...options.values()].flat(), ...argv.slice(end)];
  const expansion = options.get('nonscaling') ?? options.get('expansion') ?? [];
  return ['BF.RESERVE', argv[1]!, error, capacity, ...expansion];
}

/**
 * Keeps an addition to a skipped filter of valkey-bloom from creating a filter that lacks the earlier items. That
 * module replicates each creation with TIGHTENING and SEED, so any other command adds to an existing filter.
 */
export function withoutImplicitFilterCreation(argv: Argv): Argv {
  const name = commandName(argv);
  const addFrom = (at: number): Argv => ['BF.INSERT', argv[1]!, 'NOCREATE', 'ITEMS', ...argv.slice(at)];
  if (name === 'bf.add' || name === 'bf.madd') return addFrom(2);
  if (name !== 'bf.insert') return argv;
  const { options, end } = parseBloomOptions(argv);
  return end >= argv.length || (options.has('tightening') && options.has('seed')) ? argv : addFrom(end + 1);
}
