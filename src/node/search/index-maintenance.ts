/** Starts the index writers of the slots that a node leads, and the work on postings of feature level 7 (`search/legacy/maintenance.ts`). */

import { type Env, pause } from '../../runtime/env.js';
import type { Job, JobSpec } from '../../runtime/jobs/job.js';
import { type MaintainedSlot, maintain, needsMaintenance } from '../../search/legacy/maintenance.js';
import { fromReply } from '../../search/messages.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { INDEX_RECORD, StateReplaced } from '../../slot/model/secondary-index.js';
import { SlotIndexHost } from '../../slot/state/index/index-host.js';
import { StateRecords } from '../../slot/state/index/index-reader.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import type { NodeSlot } from '../node-slot.js';
import { indexesOf } from '../splits/index-preparation.js';

const RETRY_PAUSE_MS = 50;
const URGENT_AFTER_MS = 60_000;

export class IndexMaintenance {
  private readonly running = new Set<NodeSlot>();
  private isClosed = false;

  constructor(private readonly env: Env) {}

  /** Must be called whenever the slot has applied an entry, or its role has changed. */
  slotChanged(slot: NodeSlot): void {
    if (slot.state.internal.get(INDEX_RECORD) === undefined) return;
    if (!slot.isLeader) slot.state.postings.dropDerived();
    else if (!this.isClosed) indexesOf(slot)?.update();
    if (!this.running.has(slot) && this.hasWork(slot)) void this.run(slot);
  }

  close(): void {
    this.isClosed = true;
  }

  private hasWork(slot: NodeSlot): boolean {
    return (
      !this.isClosed && slot.isLeader && !slot.isClosed && needsMaintenance(new StateRecords(slot.state))
    );
  }

  private async run(slot: NodeSlot): Promise<void> {
    const spec: JobSpec = {
      kind: 'indexing',
      subject: `group ${slot.descriptor.groupId}`,
      urgentAfterMs: URGENT_AFTER_MS,
      isNeeded: () => this.hasWork(slot),
    };
    this.running.add(slot);
    try {
      await this.env.jobs.run(spec, (job) => maintain(this.adapt(slot, job)));
    } catch (error) {
      const isTransient = error instanceof StateReplaced || error instanceof EngineReopened;
      if (!isTransient && this.hasWork(slot)) slot.unreadable.onReadFailed(error);
    }
    if (this.hasWork(slot)) await pause(this.env, RETRY_PAUSE_MS);
    this.running.delete(slot);
    if (this.hasWork(slot)) void this.run(slot);
  }

  private adapt(slot: NodeSlot, job: Job): MaintainedSlot {
    const { state } = slot;
    const { term } = slot.raft;
    const { stateId } = state;
    const expectedRange = state.ownership.interval;
    job.total = state.keys;
    return {
      job,
      host: new SlotIndexHost(slot),
      requireReadable: (names) => slot.unreadable.requireReadable(names.map(fromKeyName)),
      propose: (message) =>
        new Promise((resolve) => {
          if (state.stateId !== stateId || !this.hasWork(slot)) return resolve(false);
          const body = internalBatch({ kind: 'index', message });
          const deadlineMs = this.env.monotonicMs() + slot.settings.requestTimeoutMs;
          const request = {
            session: 'indexing',
            kind: 'write',
            allowFollowerRead: false,
            body,
            expectedRange,
            deadlineMs,
          } as const;
          slot.execute(
            {
              ...request,
              done: (outcome) => {
                const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
                resolve(reply?.kind === 'latin1' && fromReply<boolean>(reply));
              },
            },
            term,
          );
        }),
    };
  }
}
