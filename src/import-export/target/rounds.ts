/**
 * Groups the queued writes of an import into rounds, within which several writers can work in parallel. A
 * *writer* is a connection to the Talus cluster that handles one range of Redis hash slots.
 *
 * Only commands on the same keys have to stay in order. A command whose keys all belong to one writer is sent
 * by that writer. A command with keys of several writers may need a transaction across shards, which is
 * much more expensive. Only the commands that share keys with it take the same path, and all others run in
 * parallel.
 */
import { type Argv, estimateCommandBytes } from '../client/command-encoding.js';

/**
 * The writer that owns a command's keys: a writer's index, `several` if the keys span writers, `none` if
 * there are no keys, or `unknown` if the keys cannot be determined.
 */
export type Destination = number | 'several' | 'none' | 'unknown';

export interface RoutedWrite {
  /** A database number or a table name. */
  readonly database: string;
  readonly argv: Argv;
  readonly destination: Destination;
  readonly keys: readonly Buffer[];
}

export interface Round {
  /** Commands that belong to a single writer. Different writers run in parallel. */
  readonly singleWriter: readonly RoutedWrite[];
  /**
   * Commands that span writers, and those that share keys with them. They run in order, in parallel with
   * `singleWriter`.
   */
  readonly crossWriter: readonly RoutedWrite[];
  /** A command that runs by itself, after all earlier commands have completed. */
  readonly barrier: RoutedWrite | undefined;
}

/** Maximum size and number of commands of one transaction. */
const BATCH_BYTES = 1024 * 1024;
const BATCH_COMMANDS = 512;

/**
 * Splits the writes into rounds, in order. A command that has no keys, or whose keys are unknown, may
 * conflict with any other, so it gets a round of its own as a `barrier`. The commands between two barriers
 * form one round.
 */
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
  // Repeat until nothing changes, because each added command brings more keys that other commands may share.
  for (let previousSize = 0; previousSize < crossWriter.size;) {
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

/** Splits the commands into batches. Each batch is one transaction on one database. */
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
