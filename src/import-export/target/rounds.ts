/**
 * Which waiting commands can run side by side. Pure.
 *
 * Only commands on the same keys need their order. Those whose keys belong to one writer go to that writer. Those with keys of several writers must run
 * as one unit over several slots, which costs much more. So only commands that share keys with these go the same way, and all others run beside them.
 */
import { type Argv, sizeOf } from '../client/command-encoding.js';

/** Which writer a command's keys belong to: one writer's number, several writers, none (no keys), or unknown. */
export type Destination = number | 'several' | 'none' | 'unknown';

export interface Directed {
  /** A database's number or a table's name. */
  readonly database: string;
  readonly argv: Argv;
  readonly to: Destination;
  readonly keys: readonly Buffer[];
}

export interface Round {
  /** Commands for single writers, which run side by side. */
  readonly single: readonly Directed[];
  /** Commands over several slots, in order, beside the others. */
  readonly wide: readonly Directed[];
  /** A command that runs alone, after those before it. */
  readonly alone: Directed | undefined;
}

/** Most bytes and commands of one transaction. */
const BATCH_BYTES = 1024 * 1024;
const BATCH_COMMANDS = 512;

export function* roundsOf(writes: readonly Directed[]): Generator<Round> {
  let from = 0;
  for (let at = 0; at <= writes.length; at++) {
    const write = writes[at];
    if (write !== undefined && write.to !== 'none' && write.to !== 'unknown') continue;
    if (at > from) yield { ...sortedOut(writes.slice(from, at)), alone: undefined };
    if (write !== undefined) yield { single: [], wide: [], alone: write };
    from = at + 1;
  }
}

function sortedOut(writes: readonly Directed[]): Pick<Round, 'single' | 'wide'> {
  const wide = new Set(writes.filter(({ to }) => to === 'several'));
  const shared = new Set([...wide].flatMap(namesOf));
  // A command that joins brings its own keys along, which others may share.
  for (let before = 0; before < wide.size; ) {
    before = wide.size;
    for (const write of writes) {
      if (wide.has(write) || !namesOf(write).some((name) => shared.has(name))) continue;
      wide.add(write);
      for (const name of namesOf(write)) shared.add(name);
    }
  }
  return {
    single: writes.filter((write) => !wide.has(write)),
    wide: writes.filter((write) => wide.has(write)),
  };
}

function namesOf({ database, keys }: Directed): readonly string[] {
  return keys.map((key) => `${database} ${key.toString('latin1')}`);
}

/** Splits commands into transactions, each for one database. */
export function* batchesOf(writes: readonly Directed[]): Generator<readonly Directed[]> {
  let batch: Directed[] = [];
  let bytes = 0;
  for (const write of writes) {
    const size = sizeOf(write.argv);
    const isOther = batch[0] !== undefined && batch[0].database !== write.database;
    if (isOther || batch.length === BATCH_COMMANDS || (batch.length > 0 && bytes + size > BATCH_BYTES)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(write);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}
