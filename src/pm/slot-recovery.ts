/** `talus slot recover`: lost-majority.ts decides, the decision is saved in the metadata, and the survivor's node gets it with the topology. */

import { type Env, pause } from '../env.js';
import type { Catalog } from './catalog.js';
import { type Recovered, recoveryOf } from './lost-majority.js';
import type { NewestMetadata } from './newest-metadata.js';
import { type CopiesView, quorumOf } from './quorum.js';
import { slotNamed } from './slot-named.js';

/** A leader that has lost its majority steps down within this time. One that still leads then has a majority that PM can't see. */
const GIVES_UP_MS = 10_000;
const POLL_MS = 100;

export class SlotRecovery {
  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly view: CopiesView,
    private readonly metadata: Pick<NewestMetadata, 'check'>,
  ) {}

  /** With `dryRun` it only returns what would be done, and what may be lost. */
  async recover(table: string, slot: number, dryRun: boolean): Promise<Recovered> {
    // Until all nodes have reported, the best copy isn't known.
    await this.metadata.check();
    await this.untilLeaderGivesUp(table, slot);
    let recovered = recoveryOf(this.catalog.reached(), table, slot, this.view);
    if (dryRun) return recovered;
    await this.catalog.commit((state) => {
      recovered = recoveryOf(state, table, slot, this.view);
      return recovered.change;
    });
    this.env.log.warn('a slot goes on without its majority, as asked', { table, slot, what: recovered.text });
    return recovered;
  }

  private async untilLeaderGivesUp(table: string, slot: number): Promise<void> {
    const deadlineMs = this.env.monotonicMs() + GIVES_UP_MS;
    const isInDoubt = (): boolean => {
      const group = slotNamed(this.catalog.reached(), table, slot);
      return this.view.leaderOf(group.groupId) !== undefined && !quorumOf(group, this.view).hasMajority;
    };
    while (isInDoubt() && this.env.monotonicMs() < deadlineMs) await pause(this.env, POLL_MS);
  }
}
