/**
 * Which waiting commands can run side by side. Pure.
 *
 * Only commands on the same keys need their order. Those whose keys belong to one writer go to that writer. Those with keys of several writers must run
 * as one unit over several slots, which costs much more. So only commands that share keys with these go the same way, and all others run beside them.
 */
import { type Argv, estimateCommandBytes } from '../client/command-encoding.js';

/** Which writer a command's keys belong to: one writer's number, several writers, none (no keys), or unknown. */
export type Destination = number | 'several' | 'none' | 'unknown';

export interface RoutedWrite {
  /** A database's number or a table's name. */
  readonly database: string;
  readonly argv: Argv;
  readonly destination: Destination;
  readonly keys: readonly Buffer[];
}

export interface Round {
  /** Commands for single writers, which run side by side. */
  readonly singleWriter: readonly RoutedWrite[];
  /** Commands over several slots, in order, beside the others. */
  readonly crossWriter: readonly RoutedWrite[];
  /** A command that runs alone, after those before it. */
  readonly barrier: RoutedWrite | undefined;
}

/** Most bytes and commands of one transaction. */
const BATCH_BYTES = 1024 * 1024;
const BATCH_COMMANDS = 512;

export function* planRounds(writes: readonly RoutedWrite[]): Generator<Round> {
  let from = 0;
  for (let at = 0; at <= writes.length; at++) {
    const write = writes[at];
    if (write !== undefined && write.destination !== 'none' && write.destination !== 'unknown') continue;
    if (at > from) yield { ...partitionWrites(writes.slice(from, at)), barrier: undefined };
    if (write !== undefined) yield { singleWriter: [], crossWriter: [], barrier: write };
    from = at + 1;
  }
}

function partitionWrites(writes: readonly RoutedWrite[]): Pick<Round, 'singleWriter' | 'crossWriter'> {
  const crossWriter = new Set(writes.filter(({ destination }) => destination === 'several'));
  const crossWriterKeys = new Set([...crossWriter].flatMap(qualifiedKeys));
  // A command that joins brings its own keys along, which others may share.
  for (let previousSize = 0; previousSize < crossWriter.size; ) {
    previousSize = crossWriter.size;
    for (const write of writes) {
      if (crossWriter.has(write) || !qualifiedKeys(write).some((name) => crossWriterKeys.has(name))) continue;
      crossWriter.add(write);
      for (const name of qualifiedKeys(write)) crossWriterKeys.add(name);
    }
  }
  return {
    singleWriter: writes.filter((write) => !crossWriter.has(write)),
    crossWriter: writes.filter((write) => crossWriter.has(write)),
  };
}

function qualifiedKeys({ database, keys }: RoutedWrite): readonly string[] {
  return keys.map((key) => `${database} ${key.toString('latin1')}`);
}

/** Splits commands into transactions, each for one database. */
export function* splitIntoBatches(writes: readonly RoutedWrite[]): Generator<readonly RoutedWrite[]> {
  let batch: RoutedWrite[] = [];
  let bytes = 0;
  for (const write of writes) {
    const size = estimateCommandBytes(write.argv);
    const isOtherDatabase = batch[0] !== undefined && batch[0].database !== write.database;
    if (
      isOtherDatabase ||
      batch.length === BATCH_COMMANDS ||
      (batch.length > 0 && bytes + size > BATCH_BYTES)
    ) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(write);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}
