/**
 * Runs a live import from one or more Redis masters in parallel, from the initial full sync until clients can
 * cut over to Talus.
 *
 * A `Replicator` follows each master as a Redis replica and writes its changes to the *target*, the Talus
 * cluster. A `MasterMonitor` polls the master's replication offset to measure the lag. The import is
 * *finalized* at the end, which removes its bookkeeping keys and restores the expiries that were postponed
 * while it ran.
 */

import type { Env, Timer } from '../../runtime/env.js';
import { maxOf } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import { formatAddress } from '../client/server-address.js';
import { checkHashSlots, type Master, ReshardingDetected } from '../source/cluster-masters.js';
import { MasterMonitor } from '../source/master-monitor.js';
import type { Replicator } from '../source/replicator.js';
import type { Importer } from './importer.js';

export interface LiveProgress {
  /**
   * True once the full sync of every master has completed, and the import follows their replication streams.
   */
  readonly isStreaming: boolean;
  readonly keys: number;
  readonly bytes: number;
  readonly isLagKnown: boolean;
  readonly lagBytes: number;
  readonly lagSeconds: number;
}

const TICK_MS = 1000;
/** The source counts as idle once it has been responsive without writes for this long, and the import has caught up. */
const IDLE_MS = 3000;

interface MasterImport {
  readonly replicator: Replicator;
  readonly monitor: MasterMonitor;
}

export class LiveImport {
  /** The reasons why the import cannot confirm that it is complete. */
  readonly unconfirmed = new Set<string>();
  private readonly imports: readonly MasterImport[];
  private timer: Timer | undefined;
  private isStopping = false;
  private isFinished = false;

  constructor(
    private readonly importer: Importer,
    private readonly masters: readonly Master[],
    /** If true, the import stops automatically once all masters are idle. */
    private readonly stopsWhenIdle: boolean,
    private readonly onProgress: (progress: LiveProgress) => void,
  ) {
    this.imports = masters.map((master) => {
      const monitor = new MasterMonitor(master.address);
      return { replicator: importer.createReplicator(master, monitor.lag, masters.length > 1), monitor };
    });
  }

  /**
   * Runs the import until it is stopped and all changes up to that point are in the target. Returns a summary
   * line for each master.
   */
  async run(): Promise<readonly string[]> {
    this.timer = this.env.after(TICK_MS, () => void this.tick());
    try {
      await this.prepareTables().catch(async (error: Error) => {
        throw await this.importer.explainFailure(error);
      });
      // RediSearch indexes only database 0, and every master of a cluster has all definitions.
      const table = this.importer.deps.tableOf(0);
      if (table !== undefined) await this.importer.importIndexes(this.imports[0]!.replicator.address, table);
      await this.replicateAll();
      await this.importer.finish();
      return await Promise.all(this.imports.map((masterImport) => summarize(masterImport)));
    } finally {
      this.isFinished = true;
      this.timer?.cancel();
      for (const { replicator, monitor } of this.imports) {
        replicator.close();
        monitor.close();
      }
    }
  }

  /**
   * Checks all target tables before the first write. Rejecting a table later would leave a partial import.
   */
  private async prepareTables(): Promise<void> {
    const { tableOf, tables } = this.importer.deps;
    const databases = await Promise.all(this.imports.map(({ monitor }) => monitor.databases()));
    for (const database of new Set(databases.flat())) {
      const table = tableOf(database);
      if (table !== undefined) await tables.prepare(table);
    }
  }

  /**
   * Replicates from all masters. If a master is lost after the full sync has completed, the import is still
   * finalized, because its data is usable.
   */
  private async replicateAll(): Promise<void> {
    try {
      const all = Promise.all(this.imports.map(({ replicator }) => replicator.run()));
      await Promise.race([all, this.importer.deps.target.failed]);
      for (const reason of await checkHashSlots(this.masters)) this.unconfirmed.add(reason);
    } catch (error) {
      for (const { replicator } of this.imports) replicator.close();
      if (!this.progress.isStreaming || error instanceof ReshardingDetected)
        throw await this.importer.explainFailure(error as Error);
      await this.importer.finish().catch((finishError: Error) => {
        const leftovers =
          "the table still contains the import's marker keys, and the original expiry times have not been restored";
        throw new Error(
          `${(error as Error).message}; the import could not be finalized either (${finishError.message}): ${leftovers}`,
        );
      });
      throw new Error(`${(error as Error).message}; all data and changes up to that point were imported`);
    }
  }

  /**
   * Stops the import once it has received everything that the masters have executed so far. Returns false,
   * and does not stop, if the full sync has not completed yet.
   */
  async stop(): Promise<boolean> {
    if (!this.progress.isStreaming) return false;
    this.isStopping = true;
    for (const { replicator, monitor } of this.imports) {
      const offset = await monitor.readOffset();
      // This is not an error, because the source may have been shut down on purpose, or may deny INFO.
      if (offset === undefined)
        this.unconfirmed.add(`${formatAddress(replicator.address)} did not answer INFO`);
      replicator.stop(offset);
    }
    return true;
  }

  get progress(): LiveProgress {
    const now = this.env.monotonicMs();
    const lags = this.imports.map(({ replicator, monitor }) =>
      monitor.lag.measure(replicator.appliedOffset, now),
    );
    const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
    return {
      isStreaming: this.imports.every(({ replicator }) => replicator.isStreaming),
      keys: sum(this.imports.map(({ replicator }) => replicator.loader.keys)),
      bytes: sum(this.imports.map(({ replicator }) => replicator.receivedBytes)),
      isLagKnown: this.imports.every(({ monitor }) => monitor.isLagKnown),
      lagBytes: sum(lags.map(({ bytes }) => bytes)),
      lagSeconds: maxOf(lags.map(({ seconds }) => seconds)),
    };
  }

  private get env(): Env {
    return this.importer.deps.env;
  }

  private async tick(): Promise<void> {
    const { env } = this;
    for (const { replicator } of this.imports) replicator.tick();
    await Promise.all(this.imports.map(({ monitor }) => monitor.sample(env)));
    this.onProgress(this.progress);
    if (this.stopsWhenIdle && !this.isStopping && this.isIdle) await this.stop();
    if (!this.isFinished) this.timer = env.after(TICK_MS, () => void this.tick());
  }

  private get isIdle(): boolean {
    // A slow target keeps the replicators from reading, which would look like a source without writes.
    const { target } = this.importer.deps;
    if (target.commandsDone < target.commandsAdded) return false;
    return this.imports.every(({ replicator, monitor: { lag, responsive } }) => {
      if (responsive === undefined) return false;
      const idleMs = responsive.untilMs - Math.max(responsive.fromMs, replicator.lastWriteAtMs);
      const isCaughtUp = lag.newest === undefined || replicator.appliedOffset >= lag.newest;
      return replicator.isStreaming && isCaughtUp && idleMs >= IDLE_MS;
    });
  }
}

/** The size of the PING that a master adds to its replication stream every ten seconds. */
const KEEP_ALIVE_BYTES = '*1\r\n$4\r\nPING\r\n'.length;

async function summarize({ replicator, monitor }: MasterImport): Promise<string> {
  const { address, receivedOffset } = replicator;
  const newest = await monitor.readOffset();
  const remainingBytes = newest === undefined ? 0 : newest - receivedOffset;
  const note =
    remainingBytes > KEEP_ALIVE_BYTES
      ? `; ${remainingBytes} bytes written to the source after that offset were not imported (this counts Pub/Sub messages too)`
      : '';
  const { keysSkipped, commandsSkipped } = replicator.loader;
  const skipped =
    keysSkipped + commandsSkipped > 0
      ? `, except ${plural(keysSkipped, 'key')} and ${plural(commandsSkipped, 'command')} of unsupported types`
      : '';
  return `${formatAddress(address)}: imported everything up to replication offset ${receivedOffset}${skipped}${note}`;
}
