/**
 * The copy of one master: all its data, then every command, until `stop` is called.
 *
 * After a broken link the copy goes on where it was. If the master no longer has what followed, or its data had not arrived whole, the copy begins
 * again, and says so.
 */

import type { RdbItem } from '../../rdb/file-reader.js';
import { MalformedValue } from '../../rdb/input.js';
import { type Env, pause } from '../../runtime/env.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { type Argv, bytesOf } from '../client/command-encoding.js';
import { type ServerAddress, shown } from '../client/server-address.js';
import { LinkBroken } from '../client/socket.js';
import { Loader, type LoaderHost } from '../import/rdb-loader.js';
import { nameOf } from '../target/key-finder.js';
import { withAbsoluteExpiry } from './absolute-expiries.js';
import { type Effect, SourceCommands } from './command-translator.js';
import type { Lag } from './replication-lag.js';
import { type Position, Source } from './replication-link.js';

export interface FollowerHost extends LoaderHost {
  readonly env: Env;
  /** The master's offsets over time. */
  readonly lag: Lag;
  /** Whether the key may have come from this master. */
  owns(key: Buffer): boolean;
  /** Other primaries of the same cluster are imported at the same time. */
  readonly hasSiblings: boolean;
}

/**
 * The data has the number of the database under this name that the commands behind it begin in. A master selects a database for each replica that
 * joins; a replica passes its master's commands on as they are, and so in whichever database they were.
 */
const STREAM_DATABASE = Buffer.from('repl-stream-db');
const NO_FUNCTIONS: Argv = ['FUNCTION', 'FLUSH'];
const NOT_WHOLE = 'its data had not come whole';
const RETRY_MS = 1000;
/** The copy fails when a master that had answered is away for this long. */
const AWAY_MS_MAX = 600_000;
/** Each full sync makes the source fork, so the import fails after this many in a row that made no progress. */
const FRUITLESS_SYNCS_MAX = 3;

/** How many commands had been given to the target at a master's offset. */
interface Handed {
  readonly count: number;
  readonly offset: number;
}

/** The imported data may lack keys that were moved. */
export class ReshardingDetected extends Error {}

export class Follower {
  loader: Loader;
  /** The master's offset up to which commands have arrived, and up to which they are certainly done. */
  receivedOffset = 0;
  appliedOffset = 0;
  /** When a client of the source last changed something, by the monotonic clock. */
  newsAtMs: number;
  private position: Position | undefined;
  private source: Source | undefined;
  private readonly commands: SourceCommands;
  private hasBegun = false;
  /** Full syncs since the import last caught up with the source's commands. */
  private fruitlessSyncs = 0;
  private againBecause = NOT_WHOLE;
  private stopsAt = Number.POSITIVE_INFINITY;
  private isOver = false;
  private readonly handed: Handed[] = [];

  constructor(
    readonly address: ServerAddress,
    private readonly host: FollowerHost,
  ) {
    this.loader = new Loader(host);
    this.commands = new SourceCommands(host.tableOf);
    this.newsAtMs = host.env.monotonicMs();
  }

  /** All data has arrived; what follows are clients' changes. */
  get isFollowing(): boolean {
    return this.position !== undefined;
  }

  /** Resolves once `stop` was called and everything up to there has been given to the target. */
  async run(): Promise<void> {
    const { env, say } = this.host;
    let seenMs = env.monotonicMs();
    while (!this.isOver) {
      try {
        await this.follow();
      } catch (error) {
        if (this.isOver) return;
        if (error instanceof MalformedValue)
          throw new Error(`what ${shown(this.address)} sends can't be read: ${error.message}`);
        if (!(error instanceof LinkBroken) || !this.hasBegun) throw error;
        if (this.source !== undefined) seenMs = env.monotonicMs();
        this.source?.close();
        if (!this.isFollowing) this.limitFullSyncs(error.message);
        if (env.monotonicMs() - seenMs > AWAY_MS_MAX) throw error;
        say(`${error.message}; trying again`);
        await pause(env, RETRY_MS);
      }
    }
  }

  /** Ends the copy at this offset of the master, or after the transaction that goes on there. */
  stop(offset: number): void {
    this.stopsAt = offset;
    this.endIfDone();
  }

  /** Called once a second: acknowledges to the master how far the copy is. */
  tick(): void {
    const { target } = this.host;
    this.handed.push({ count: target.commandsAdded, offset: this.receivedOffset });
    while (this.handed.length > 0 && this.handed[0]!.count <= target.commandsDone)
      this.appliedOffset = this.handed.shift()!.offset;
    if (this.isFollowing) this.source?.acknowledge(this.appliedOffset);
    else this.source?.sayAlive();
  }

  /** Bytes received from the master since the copy last began. */
  get receivedBytes(): number {
    return this.source?.receivedBytes ?? 0;
  }

  close(): void {
    this.isOver = true;
    this.source?.close();
  }

  private async follow(): Promise<void> {
    this.source = undefined;
    const source = await Source.open(this.address);
    const start = await source.follow(this.position);
    this.source = source;
    this.position = start.isWhole ? undefined : start;
    if (start.isWhole) await this.beginWhole(start.offset);
    this.receivedOffset = start.offset;
    this.endIfDone();
    for (;;) {
      const item = await source.next();
      if (item.kind === 'data') {
        await this.takeData(item.item, start);
      } else if (item.kind === 'command') {
        if (item.offset >= (this.host.lag.newest ?? 0)) this.fruitlessSyncs = 0;
        await this.takeCommand(withAbsoluteExpiry(item.argv, () => this.doneAtMs(item.offset)));
        this.receivedOffset = item.offset;
        this.position = { historyId: start.historyId, offset: item.offset };
        this.endIfDone();
      }
    }
  }

  private async beginWhole(offset: number): Promise<void> {
    const { env, lag, say, tables, owns } = this.host;
    this.limitFullSyncs('the source no longer has the changes that followed its snapshot');
    this.fruitlessSyncs += 1;
    lag.begin(offset, env.monotonicMs());
    if (this.hasBegun) {
      say(`the copy of ${shown(this.address)} begins again: ${this.againBecause}`);
      await tables.clear(owns);
      await tables.changeFunctions(NO_FUNCTIONS);
    }
    this.hasBegun = true;
    this.againBecause = NOT_WHOLE;
    this.loader = new Loader(this.host);
    this.commands.begin(0);
  }

  private limitFullSyncs(reason: string): void {
    if (this.fruitlessSyncs < FRUITLESS_SYNCS_MAX) return;
    throw new Error(
      `giving up after ${FRUITLESS_SYNCS_MAX} full syncs without progress: ${reason}. The log of ${shown(this.address)} ` +
        'has the cause; a common one is a client-output-buffer-limit for replicas that is too low',
    );
  }

  private async takeData(item: RdbItem, start: Position): Promise<void> {
    if (item.kind === 'about' && item.name.equals(STREAM_DATABASE)) this.commands.begin(Number(item.value));
    await this.loader.take(item);
    if (item.kind === 'end') this.dataIsWhole(start);
  }

  private dataIsWhole(position: Position): void {
    this.position = position;
    this.againBecause = 'it does not have what came meanwhile any more';
  }

  /** Wall-clock time at which the source had certainly run the command that ends at this offset. */
  private doneAtMs(offset: number): number {
    const { env, lag } = this.host;
    const nowMs = env.monotonicMs();
    return Math.floor(env.wallMs() - nowMs + lag.timeBefore(offset, nowMs));
  }

  private async takeCommand(argv: Argv): Promise<void> {
    if (this.commands.isNews(argv)) this.newsAtMs = this.host.env.monotonicMs();
    // The master asks how far the copy is.
    if (nameOf(argv) === 'replconf') this.source?.acknowledge(this.appliedOffset);
    for (const effect of this.commands.effectsOf(argv)) await this.do(effect);
  }

  private async do(effect: Effect): Promise<void> {
    const { target, tables, owns } = this.host;
    switch (effect.kind) {
      case 'flush':
        return tables.clear(owns, effect.database);
      case 'flushSlots':
        if (this.host.hasSiblings) throw this.reshardingError();
        return tables.clear((key) =>
          effect.ranges.some(([first, last]) => first <= hash14(key) && hash14(key) <= last),
        );
      case 'restart':
        this.position = undefined;
        this.againBecause = effect.why;
        throw new LinkBroken(effect.why);
      case 'functions':
        return tables.changeFunctions(effect.argv);
      case 'write':
        if (this.isMigratedKey(effect.write.argv)) throw this.reshardingError();
        if (!target.canDo(effect.write.argv)) return this.loader.leaveOut(effect.write.argv);
        await tables.enter(effect.write.database);
        if (effect.into !== undefined) await tables.enter(effect.into);
        return target.add(effect.write);
    }
  }

  private isMigratedKey(argv: Argv): boolean {
    return nameOf(argv) === 'restore-asking' && !this.host.owns(bytesOf(argv[1]!));
  }

  /** The streams of two primaries have no common order, so the deletion of a moved key on one could overtake its creation on the other. */
  private reshardingError(): Error {
    return new ReshardingDetected(
      `hash slots are being moved or flushed on ${shown(this.address)}: import the cluster after its resharding has finished`,
    );
  }

  private endIfDone(): void {
    if (this.isFollowing && this.receivedOffset >= this.stopsAt && !this.commands.isInside) this.close();
  }
}
