/**
 * Estimates the size of each replica on disk, so that the placement manager can balance data as well as slot
 * (shard) counts. For a range-partitioned table, whose keys are assigned to slots by name rather than by
 * hash, it also computes the key at which to split the slot. Replicas are measured periodically, one at a
 * time. A value may be stale, and nothing waits for a new one. A split or merge invalidates the value.
 */
import type { Env } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import { stateRange } from '../../slot/model/key-encoding.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import { computeSplitKey } from '../splits/split-key.js';

const MEASURE_INTERVAL_MS = 30_000;
/**
 * Delay before unmeasured slots of range-partitioned tables are measured. It is short because they may grow
 * quickly or need another split.
 */
const FIRST_MEASURE_DELAY_MS = 1000;
/** Only a compaction changes the size of a slot without writes, so a round measures at most this many of them. */
const IDLE_SLOTS_PER_ROUND = 128;
/** Size estimates are cheap, so a step takes this many. Finding a split key may need a scan, and ends the step. */
const SIZES_PER_STEP = 32;
/** Automatic splits wait for this job. */
const JOB = { kind: 'measurement', subject: 'slot sizes', urgentAfterMs: 1000 } as const;
/** Sizes are rounded to a multiple of this. */
const ROUNDING_BYTES = 64 * 1024;

export interface SlotSize {
  readonly bytes?: number;
  /** The proposed split key. Only the leader of a range-partitioned slot computes it. */
  readonly cutAt?: string;
}

const NOT_MEASURED: SlotSize = {};

export class SlotSizes {
  private readonly sizes = new WeakMap<
    NodeSlot,
    SlotSize & { stateId: number; stored: NodeSlot['stored'] }
  >();
  private round = 0;
  private readonly periodic: RecurringJob;
  private readonly early: RecurringJob;
  private isEarlyPending = false;
  private isClosed = false;

  constructor(
    private readonly env: Env,
    private readonly replicas: Pick<Replicas, 'all'>,
    private readonly engine: Pick<Engine, 'iterate' | 'approximateSize'>,
    private readonly onMeasured: (slot: NodeSlot) => void = () => {},
  ) {
    const warn = (why: unknown): void => this.warn({ why });
    const measureRound = (job: Job) => this.measure(this.nextRound(), job).finally(() => this.start());
    this.periodic = new RecurringJob(env, JOB, measureRound, warn);
    this.early = new RecurringJob(env, JOB, (job) => this.measureNew(job), warn);
  }

  start(): void {
    this.periodic.wakeAfter(MEASURE_INTERVAL_MS);
  }

  close(): void {
    this.isClosed = true;
    void this.periodic.close();
    void this.early.close();
  }

  get(slot: NodeSlot): SlotSize {
    const size = this.cachedSize(slot);
    if (size === undefined && slot.state.order.isByRange && slot.isLeader) this.measureSoon();
    return size ?? NOT_MEASURED;
  }

  /**
   * Returns the measured size, or undefined if the slot's current data has not been measured yet. The state
   * id is the prefix of the replica's keys in the engine, and changes with a split, a merge or a snapshot
   * installation.
   */
  private cachedSize(slot: NodeSlot): SlotSize | undefined {
    const size = this.sizes.get(slot);
    return size?.stateId === slot.state.stateId ? size : undefined;
  }

  private nextRound(): NodeSlot[] {
    const slots = [...this.replicas.all];
    const rounds = Math.ceil(slots.length / IDLE_SLOTS_PER_ROUND);
    const turn = this.round++ % rounds;
    return slots.filter(
      (slot, at) =>
        at % rounds === turn ||
        this.cachedSize(slot) === undefined ||
        this.sizes.get(slot)!.stored !== slot.stored,
    );
  }

  private measureSoon(): void {
    if (!this.isEarlyPending) this.early.wakeAfter(FIRST_MEASURE_DELAY_MS);
    this.isEarlyPending = true;
  }

  private async measureNew(job: Job): Promise<void> {
    const isNew = (slot: NodeSlot): boolean =>
      slot.state.order.isByRange && this.cachedSize(slot) === undefined;
    await this.measure([...this.replicas.all].filter(isNew), job);
    this.isEarlyPending = false;
  }

  private async measure(slots: readonly NodeSlot[], job: Job): Promise<void> {
    for (const [at, slot] of slots.entries()) {
      if (this.isClosed) return;
      if (slot.isClosed) continue;
      const { stateId } = slot.state;
      try {
        this.sizes.set(slot, { stateId, stored: slot.stored, ...(await this.measureSlot(slot)) });
        this.onMeasured(slot);
      } catch (why) {
        this.warn({ groupId: slot.descriptor.groupId, slot: slot.descriptor.slot, why });
      }
      job.progress(at + 1, slots.length);
      if (this.sizes.get(slot)?.cutAt !== undefined || job.done % SIZES_PER_STEP === 0) await job.yield();
    }
  }

  /** During shutdown, the engine is closed and sizes are no longer needed. */
  private warn(fields: Readonly<Record<string, unknown>>): void {
    if (!this.isClosed) this.env.log.warn('failed to measure the size of a slot', fields);
  }

  private async measureSlot({ isLeader, state }: NodeSlot): Promise<SlotSize> {
    const bytes = await this.engine.approximateSize?.(stateRange(state.stateId));
    const cutAt = isLeader && state.order.isByRange ? await computeSplitKey(this.engine, state) : undefined;
    return {
      ...(bytes !== undefined && { bytes: Math.round(bytes / ROUNDING_BYTES) * ROUNDING_BYTES }),
      ...(cutAt !== undefined && { cutAt }),
    };
  }
}
