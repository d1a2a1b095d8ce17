/**
 * The target of a copy: takes commands in order, and runs what is waiting in rounds.
 *
 * The hash slots are divided among writers, each with a connection and a mark of its own, and a round gives each writer its commands at once. One more
 * writer has the commands on keys of several.
 */

import { isForeign } from '../../rdb/dump-payload.js';
import { nextTurn } from '../../runtime/env.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import { grouped } from '../../util/group-by.js';
import { type Argv, bytesOf, sizeOf } from '../client/command-encoding.js';
import { BatchWriter, type TargetHost } from './batch-writer.js';
import { withHeldExpiry } from './deferred-expiries.js';
import { type KeyFinder, nameOf } from './key-finder.js';
import { batchesOf, type Destination, type Directed, type Round, roundsOf } from './rounds.js';

export interface Write {
  /** A database's number or a table's name. */
  readonly database: string;
  readonly argv: Argv;
}

/** Each writer's hash slots lie within one slot of a table with 1, 2, 4, ... 64 slots. */
const WRITERS = 64;
const MARK_PREFIX = 'talus:import:';
/** Commands that are waiting. Beyond these bounds `add` waits. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;
const WAITING_COMMANDS_MAX = 16_384;

export class Target {
  commandsAdded = 0;
  /** How many of these are done. They are done in order of rounds. */
  commandsDone = 0;
  /** Some fields of hashes have held expiries, to be corrected at the end. */
  hasHeldFields = false;
  private waiting: Directed[] = [];
  private waitingBytes = 0;
  private whenTaken: (() => void)[] = [];
  private round: Promise<void> | undefined;
  private failure: Error | undefined;
  /** Rejects when the target takes no more commands, also when none is added that it could refuse. */
  readonly failed: Promise<never>;
  private fail!: (why: Error) => void;
  private readonly writers: readonly BatchWriter[];
  private readonly wideWriter: BatchWriter;
  private readonly databases = new Set<string>();

  constructor(
    private readonly host: TargetHost,
    private readonly finder: KeyFinder,
  ) {
    this.failed = new Promise((_, reject) => {
      this.fail = reject;
    });
    // Most callers get the failure from `add`.
    this.failed.catch(() => {});
    this.writers = marks().map((mark) => new BatchWriter(host, mark));
    this.wideWriter = new BatchWriter(host, `${MARK_PREFIX}wide`);
  }

  /** Whether the target has this command and, for a RESTORE, this kind of value. */
  canDo(argv: Argv): boolean {
    if (!this.finder.knows(argv)) return false;
    return !nameOf(argv).startsWith('restore') || !isForeign(bytesOf(argv[3]!));
  }

  /** Resolves when there is room for more. */
  async add({ database, argv: asked }: Write): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
    const { argv, ofFields } = this.host.holdsExpiries
      ? withHeldExpiry(asked)
      : { argv: asked, ofFields: false };
    this.hasHeldFields ||= ofFields;
    const keys = this.finder.keysOf(argv);
    this.waiting.push({ database, argv, keys: keys ?? [], to: destinationOf(keys) });
    this.waitingBytes += sizeOf(argv);
    this.commandsAdded += 1;
    this.round ??= this.runRounds();
    while (this.isFull && this.failure === undefined)
      await new Promise<void>((resolve) => this.whenTaken.push(resolve));
    if (this.failure !== undefined) throw this.failure;
  }

  /** Resolves when all that was added is done. */
  async drained(): Promise<void> {
    while (this.round !== undefined) await this.round;
    if (this.failure !== undefined) throw this.failure;
  }

  /** Waits for all commands, and deletes the marks. */
  async finish(): Promise<void> {
    await this.drained();
    const marks = [...this.writers, this.wideWriter].map(({ mark }) => mark);
    for (const database of this.databases) await this.wideWriter.runAlone(database, ['UNLINK', ...marks]);
    this.close();
  }

  /** The tables that were written to, or may have been. */
  get writtenTables(): ReadonlySet<string> {
    return new Set([...this.writers, this.wideWriter].flatMap(({ writtenTables }) => [...writtenTables]));
  }

  close(): void {
    for (const writer of [...this.writers, this.wideWriter]) writer.close();
  }

  private get isFull(): boolean {
    return this.waitingBytes > WAITING_BYTES_MAX || this.waiting.length > WAITING_COMMANDS_MAX;
  }

  /** Runs rounds until no command is waiting. What arrives during a round is in the next. */
  private async runRounds(): Promise<void> {
    try {
      await nextTurn(this.host.env);
      while (this.waiting.length > 0) {
        const writes = this.take();
        for (const round of roundsOf(writes)) {
          await this.run(round);
          this.commandsDone += round.alone === undefined ? round.single.length + round.wide.length : 1;
        }
      }
    } catch (error) {
      this.failure = error as Error;
      this.fail(this.failure);
      this.take();
    }
    this.round = undefined;
  }

  private take(): readonly Directed[] {
    const { waiting, whenTaken } = this;
    this.waiting = [];
    this.waitingBytes = 0;
    this.whenTaken = [];
    for (const goOn of whenTaken) goOn();
    return waiting;
  }

  private async run({ single, wide, alone }: Round): Promise<void> {
    const byWriter = grouped(single, ({ to }) => to as number);
    const side = [...byWriter].map(([writer, own]) => this.runBatches(this.writers[writer]!, own));
    await Promise.all([...side, this.runBatches(this.wideWriter, wide)]);
    if (alone === undefined) return;
    if (alone.to === 'unknown') return this.runBatches(this.wideWriter, [alone]);
    return this.wideWriter.runAlone(alone.database, alone.argv);
  }

  private async runBatches(writer: BatchWriter, writes: readonly Directed[]): Promise<void> {
    for (const batch of batchesOf(writes)) {
      const { database } = batch[0]!;
      this.databases.add(database);
      await writer.run(
        database,
        batch.map(({ argv }) => argv),
      );
    }
  }
}

function destinationOf(keys: readonly Buffer[] | undefined): Destination {
  if (keys === undefined) return 'unknown';
  if (keys.length === 0) return 'none';
  const first = writerOf(keys[0]!);
  return keys.every((key) => writerOf(key) === first) ? first : 'several';
}

function writerOf(key: Buffer): number {
  return Math.floor((hash14(key) * WRITERS) / HASH_SLOTS);
}

/** A key for each writer, in its own part of the hash slots. */
function marks(): readonly string[] {
  const found = new Map<number, string>();
  for (let tag = 0; found.size < WRITERS; tag++) {
    const mark = `${MARK_PREFIX}{${tag}}`;
    const writer = writerOf(Buffer.from(mark));
    if (!found.has(writer)) found.set(writer, mark);
  }
  return Array.from({ length: WRITERS }, (_, writer) => found.get(writer)!);
}
