/**
 * The copies of one or several masters side by side, from their first byte to the moment at which clients may move over.
 */

import type { Env, Timer } from '../../runtime/env.js';
import { maxOf } from '../../util/lists.js';
import { shown } from '../client/server-address.js';
import type { Master } from '../source/cluster-masters.js';
import { MasterClock } from '../source/master-monitor.js';
import { type Follower, ReshardingDetected } from '../source/replicator.js';
import type { Import } from './importer.js';

export interface LiveProgress {
  readonly isFollowing: boolean;
  readonly keys: number;
  readonly bytes: number;
  readonly lagBytes: number;
  readonly lagSeconds: number;
}

const TICK_MS = 1000;
/** Clients have left the source when none has changed anything for this long, and the copy has everything. */
const QUIET_MS = 3000;

interface Copy {
  readonly follower: Follower;
  readonly clock: MasterClock;
}

export class LiveCopy {
  private readonly copies: readonly Copy[];
  private timer: Timer | undefined;
  private isStopping = false;
  private isOver = false;

  constructor(
    private readonly into: Import,
    masters: readonly Master[],
    /** Ends the copy once the sources are quiet. */
    private readonly cutsOver: boolean,
    private readonly show: (progress: LiveProgress) => void,
  ) {
    this.copies = masters.map((master) => {
      const clock = new MasterClock(master.address);
      return { follower: into.follow(master, clock.lag, masters.length > 1), clock };
    });
  }

  /** Resolves when the copy was stopped and everything up to there is in the target. Answers how far that was, for each master. */
  async run(): Promise<readonly string[]> {
    this.timer = this.env.after(TICK_MS, () => void this.tick());
    try {
      await this.enterTables().catch(async (error: Error) => {
        throw await this.into.explainFailure(error);
      });
      await this.followAll();
      await this.into.finish();
      return await Promise.all(this.copies.map((copy) => ended(copy)));
    } finally {
      this.isOver = true;
      this.timer?.cancel();
      for (const { follower, clock } of this.copies) {
        follower.close();
        clock.close();
      }
    }
  }

  /** Enters all tables before the first write: one that is refused later would leave half a copy. */
  private async enterTables(): Promise<void> {
    const { tableOf, tables } = this.into.host;
    const databases = await Promise.all(this.copies.map(({ clock }) => clock.databases()));
    for (const database of new Set(databases.flat())) {
      const table = tableOf(database);
      if (table !== undefined) await tables.enter(table);
    }
  }

  /** Follows all masters. When one is lost after its data had arrived whole, the copy is finished, as it is still useful. */
  private async followAll(): Promise<void> {
    try {
      const all = Promise.all(this.copies.map(({ follower }) => follower.run()));
      await Promise.race([all, this.into.host.target.failed]);
    } catch (error) {
      for (const { follower } of this.copies) follower.close();
      if (!this.progress.isFollowing || error instanceof ReshardingDetected)
        throw await this.into.explainFailure(error as Error);
      await this.into.finish().catch((why: Error) => {
        const left = 'marks, and expiries in the far future, are left in the table';
        throw new Error(
          `${(error as Error).message}; and the copy could not be finished (${why.message}): ${left}`,
        );
      });
      throw new Error(`${(error as Error).message}; the data and the changes up to that point were copied`);
    }
  }

  /** Stops once everything has arrived that the masters have done until now. False: their data isn't here yet, and there is nothing to move to. */
  async stop(): Promise<boolean> {
    if (!this.progress.isFollowing) return false;
    this.isStopping = true;
    for (const { follower, clock } of this.copies)
      follower.stop((await clock.ask()) ?? follower.receivedOffset);
    return true;
  }

  get progress(): LiveProgress {
    const now = this.env.monotonicMs();
    const lags = this.copies.map(({ follower, clock }) => clock.lag.of(follower.appliedOffset, now));
    const sum = (figures: readonly number[]): number => figures.reduce((all, one) => all + one, 0);
    return {
      isFollowing: this.copies.every(({ follower }) => follower.isFollowing),
      keys: sum(this.copies.map(({ follower }) => follower.loader.keys)),
      bytes: sum(this.copies.map(({ follower }) => follower.receivedBytes)),
      lagBytes: sum(lags.map(({ bytes }) => bytes)),
      lagSeconds: maxOf(lags.map(({ seconds }) => seconds)),
    };
  }

  private get env(): Env {
    return this.into.host.env;
  }

  private async tick(): Promise<void> {
    const { env } = this;
    for (const { follower } of this.copies) follower.tick();
    await Promise.all(this.copies.map(({ clock }) => clock.look(env.monotonicMs())));
    this.show(this.progress);
    if (this.cutsOver && !this.isStopping && this.isQuiet) await this.stop();
    if (!this.isOver) this.timer = env.after(TICK_MS, () => void this.tick());
  }

  private get isQuiet(): boolean {
    const now = this.env.monotonicMs();
    return this.copies.every(({ follower, clock }) => {
      const { newest } = clock.lag;
      const hasAll = newest === undefined || follower.appliedOffset >= newest;
      return follower.isFollowing && hasAll && now - follower.newsAtMs >= QUIET_MS;
    });
  }
}

/** Size of the PING that a master sends its replicas every ten seconds, in its stream of changes. */
const KEEP_ALIVE_BYTES = '*1\r\n$4\r\nPING\r\n'.length;

async function ended({ follower, clock }: Copy): Promise<string> {
  const { address, receivedOffset } = follower;
  const newest = await clock.ask();
  const more = newest === undefined ? 0 : newest - receivedOffset;
  const since = more > KEEP_ALIVE_BYTES ? `; ${more} bytes that clients wrote there later are not` : '';
  return `${shown(address)}: everything is copied, up to its offset ${receivedOffset}${since}`;
}
