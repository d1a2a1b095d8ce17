/**
 * Replicates one Redis master into the import target (the Talus cluster) by acting as its replica: first a
 * full sync, then the stream of commands, until `stop` is called.
 *
 * After a lost connection, replication resumes with a partial resync. If the master no longer has the missing
 * commands, or the full sync had not completed, the replicator reports this and starts a new full sync.
 */

import type { RdbItem } from '../../rdb/file-reader.js';
import { MalformedValue } from '../../rdb/input.js';
import { type Env, pause } from '../../runtime/env.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { type Argv, argToBuffer } from '../client/command-encoding.js';
import { formatAddress, type ServerAddress } from '../client/server-address.js';
import { LinkBroken } from '../client/socket.js';
import { RdbLoader, type RdbLoaderDeps } from '../import/rdb-loader.js';
import { commandName } from '../target/key-finder.js';
import { withAbsoluteExpiry } from './absolute-expiries.js';
import { ReshardingDetected } from './cluster-masters.js';
import { CommandTranslator, type ImportAction } from './command-translator.js';
import { withoutImplicitFilterCreation } from './master-only-commands.js';
import type { ReplicationLag } from './replication-lag.js';
import { ReplicationLink, type ReplicationPosition } from './replication-link.js';

export interface ReplicatorDeps extends RdbLoaderDeps {
  readonly env: Env;
  /** Samples of the master's replication offset over time. */
  readonly lag: ReplicationLag;
  /** Returns true if the key belongs to this master. */
  owns(key: Buffer): boolean;
  /** True if other masters of the same Redis Cluster are being imported at the same time. */
  readonly hasSiblings: boolean;
}

/**
 * The RDB auxiliary field that holds the database in which the command stream starts. A master sends SELECT
 * to each new replica, but a replica forwards its master's stream unchanged, so that stream can start in any
 * database.
 */
const STREAM_DATABASE_FIELD = Buffer.from('repl-stream-db');
const FLUSH_FUNCTIONS: Argv = ['FUNCTION', 'FLUSH'];
const SYNC_INCOMPLETE = 'the previous full sync did not complete';
const RETRY_MS = 1000;
/** The import fails if a master that was reachable stays unreachable for this long. */
const UNREACHABLE_MS_MAX = 600_000;
/**
 * Each full sync makes the source fork, so the import fails after this many in a row that made no progress.
 */
const SYNCS_WITHOUT_PROGRESS_MAX = 3;

/**
 * The number of commands that had been submitted to the target when the replication stream was at `offset`.
 */
interface SubmittedOffset {
  readonly count: number;
  readonly offset: number;
}

export class Replicator {
  loader: RdbLoader;
  /**
   * The replication offsets up to which commands have been received, and up to which the target is known to
   * have applied them.
   */
  receivedOffset = 0;
  appliedOffset = 0;
  /** The monotonic time of the last write by a client of the source. */
  lastWriteAtMs: number;
  /**
   * The master's replication id and the offset from which a partial resync can continue. Undefined while a
   * full sync is needed or in progress.
   */
  private position: ReplicationPosition | undefined;
  private link: ReplicationLink | undefined;
  private readonly translator: CommandTranslator;
  private hasStarted = false;
  /** The number of full syncs since the import last caught up with the source. */
  private syncsWithoutProgress = 0;
  private resyncReason = SYNC_INCOMPLETE;
  private stopOffset = Number.POSITIVE_INFINITY;
  private isStopOffsetSampled = false;
  private isClosed = false;
  /**
   * One sample per tick, oldest first. Once the target has applied a sample's `count` commands, its `offset`
   * becomes `appliedOffset`.
   */
  private readonly submitted: SubmittedOffset[] = [];

  constructor(
    readonly address: ServerAddress,
    private readonly deps: ReplicatorDeps,
  ) {
    this.loader = new RdbLoader(deps);
    this.translator = new CommandTranslator(deps.tableOf);
    this.lastWriteAtMs = deps.env.monotonicMs();
  }

  /** True once the full sync has completed and the replicator is receiving the command stream. */
  get isStreaming(): boolean {
    return this.position !== undefined;
  }

  /**
   * Replicates until `stop` has been called and all commands up to the stop offset have been submitted to the
   * target.
   */
  async run(): Promise<void> {
    const { env, report } = this.deps;
    let lastContactMs = env.monotonicMs();
    while (!this.isClosed) {
      try {
        await this.replicate();
      } catch (error) {
        if (this.isClosed) return;
        if (error instanceof MalformedValue)
          throw new Error(
            `cannot parse the replication stream from ${formatAddress(this.address)}: ${error.message}`,
          );
        if (!(error instanceof LinkBroken) || !this.hasStarted) throw error;
        if (this.link !== undefined) lastContactMs = env.monotonicMs();
        this.link?.close();
        if (!this.isStreaming) this.limitFullSyncs(error.message);
        if (this.isStopOffsetSampled && this.link === undefined)
          throw new Error(`${error.message}; its last changes were not received`);
        if (env.monotonicMs() - lastContactMs > UNREACHABLE_MS_MAX) throw error;
        report(`${error.message}; retrying`);
        await pause(env, RETRY_MS);
      }
    }
  }

  /**
   * Stops replication at the given offset or, if that is inside a transaction, at the end of the transaction.
   * If the master did not report its offset, the newest sample is used. Such a master has probably been shut
   * down, so `run` fails instead of waiting for it to return.
   */
  stop(offset: number | undefined): void {
    this.isStopOffsetSampled = offset === undefined;
    this.stopOffset = offset ?? this.deps.lag.newest ?? 0;
    this.closeIfDone();
  }

  /** Acknowledges the applied offset to the master. Must be called once per second. */
  tick(): void {
    const { target } = this.deps;
    this.submitted.push({ count: target.commandsAdded, offset: this.receivedOffset });
    while (this.submitted.length > 0 && this.submitted[0]!.count <= target.commandsDone)
      this.appliedOffset = this.submitted.shift()!.offset;
    if (this.isStreaming) this.link?.acknowledge(this.appliedOffset);
    else this.link?.sendKeepalive();
  }

  /** The number of bytes received on the current connection to the master. */
  get receivedBytes(): number {
    return this.link?.receivedBytes ?? 0;
  }

  close(): void {
    this.isClosed = true;
    this.link?.close();
  }

  private async replicate(): Promise<void> {
    this.link = undefined;
    const link = await ReplicationLink.open(this.address);
    const start = await link.requestSync(this.position);
    this.link = link;
    this.position = start.isFullSync ? undefined : start;
    if (start.isFullSync) await this.startFullSync(start.offset);
    this.receivedOffset = start.offset;
    this.closeIfDone();
    for (;;) {
      const item = await link.next();
      if (item.kind === 'data') {
        await this.applySnapshotItem(item.item, start);
      } else if (item.kind === 'command') {
        if (item.offset >= (this.deps.lag.newest ?? 0)) this.syncsWithoutProgress = 0;
        await this.applyCommand(withAbsoluteExpiry(item.argv, () => this.estimateExecutionTime(item.offset)));
        this.receivedOffset = item.offset;
        this.position = { replicationId: start.replicationId, offset: item.offset };
        this.closeIfDone();
      }
    }
  }

  private async startFullSync(offset: number): Promise<void> {
    const { env, lag, report, tables, owns } = this.deps;
    this.limitFullSyncs('the source no longer has the changes made since its snapshot');
    this.syncsWithoutProgress += 1;
    lag.reset(offset, env.monotonicMs());
    if (this.hasStarted) {
      report(`starting a new full sync from ${formatAddress(this.address)}: ${this.resyncReason}`);
      await tables.clear(owns);
      await tables.changeFunctions(FLUSH_FUNCTIONS);
    }
    this.hasStarted = true;
    this.resyncReason = SYNC_INCOMPLETE;
    this.loader = new RdbLoader(this.deps);
    this.translator.reset(0);
  }

  private limitFullSyncs(reason: string): void {
    if (this.syncsWithoutProgress < SYNCS_WITHOUT_PROGRESS_MAX) return;
    throw new Error(
      `giving up after ${SYNCS_WITHOUT_PROGRESS_MAX} full syncs without progress: ${reason}. Check the log of ${formatAddress(this.address)} ` +
        'for details; a common cause is that its client-output-buffer-limit for replicas is too low',
    );
  }

  private async applySnapshotItem(item: RdbItem, start: ReplicationPosition): Promise<void> {
    if (item.kind === 'aux' && item.name.equals(STREAM_DATABASE_FIELD))
      this.translator.reset(Number(item.value));
    await this.loader.loadItem(item);
    if (item.kind === 'end') this.finishFullSync(start);
  }

  private finishFullSync(position: ReplicationPosition): void {
    this.position = position;
    this.resyncReason = "the missing changes are no longer in the source's replication backlog";
  }

  /**
   * Estimates the wall-clock time at which the source executed the command that ends at `offset`. The
   * estimate errs on the early side.
   */
  private estimateExecutionTime(offset: number): number {
    const { env, lag } = this.deps;
    const nowMs = env.monotonicMs();
    return Math.floor(env.wallMs() - nowMs + lag.timeBefore(offset, nowMs));
  }

  private async applyCommand(argv: Argv): Promise<void> {
    if (this.translator.isClientWrite(argv)) this.lastWriteAtMs = this.deps.env.monotonicMs();
    // The master is requesting an acknowledgment (REPLCONF GETACK).
    if (commandName(argv) === 'replconf') this.link?.acknowledge(this.appliedOffset);
    const command = this.loader.hasSkippedValkeyFilter ? withoutImplicitFilterCreation(argv) : argv;
    for (const action of this.translator.translate(command)) await this.applyAction(action);
  }

  private async applyAction(action: ImportAction): Promise<void> {
    const { target, tables, owns } = this.deps;
    switch (action.kind) {
      case 'flush':
        return tables.clear(owns, action.database);
      case 'flushSlots':
        if (this.deps.hasSiblings) throw this.reshardingError();
        return tables.clear((key) =>
          action.ranges.some(([first, last]) => first <= hash14(key) && hash14(key) <= last),
        );
      case 'restart':
        this.position = undefined;
        this.resyncReason = action.reason;
        throw new LinkBroken(action.reason);
      case 'functions':
        return tables.changeFunctions(action.argv);
      case 'write':
        if (this.isMigratedKey(action.write.argv)) throw this.reshardingError();
        if (!target.supports(action.write.argv)) return this.loader.skipCommand(action.write.argv);
        await tables.prepare(action.write.database);
        if (action.into !== undefined) await tables.prepare(action.into);
        return target.add(action.write);
    }
  }

  private isMigratedKey(argv: Argv): boolean {
    return commandName(argv) === 'restore-asking' && !this.deps.owns(argToBuffer(argv[1]!));
  }

  /**
   * Resharding is not supported, because the streams of two masters are not ordered relative to each other.
   * The deletion of a moved key on one master could be applied after its creation on the other.
   */
  private reshardingError(): Error {
    return new ReshardingDetected(
      `hash slots are being moved or flushed on ${formatAddress(this.address)}: import the cluster after its resharding has finished`,
    );
  }

  private closeIfDone(): void {
    if (this.isStreaming && this.receivedOffset >= this.stopOffset && !this.translator.isInTransaction)
      this.close();
  }
}
