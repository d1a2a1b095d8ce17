/**
 * Approximate size of each replica on disk, so that PM can balance data and not only slots; for a table by range also the best place to split the
 * slot. Measured now and then, one replica after the other: the value may be old, and nothing waits for it. A split or a merge discards the value.
 */
import type { Env, Timer } from '../../runtime/env.js';
import { stateRange } from '../../slot/model/key-encoding.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import { computeSplitKey } from '../splits/split-key.js';

const MEASURE_INTERVAL_MS = 30_000;
/** Delay before unmeasured slots by range are measured. It is short: they may grow fast, or be due for another split. */
const FIRST_MEASURE_DELAY_MS = 1000;
/** Sizes are rounded to a multiple of this. */
const ROUNDING_BYTES = 64 * 1024;

export interface SlotSize {
  readonly bytes?: number;
  readonly cutAt?: string;
}

const NOT_MEASURED: SlotSize = {};

export class SlotSizes {
  private readonly sizes = new WeakMap<NodeSlot, SlotSize & { readonly stateId: number }>();
  private timer: Timer | undefined;
  private earlyTimer: Timer | undefined;

  constructor(
    private readonly env: Env,
    private readonly replicas: Pick<Replicas, 'all'>,
    private readonly engine: Pick<Engine, 'iterate' | 'approximateSize'>,
    private readonly onMeasured: (slot: NodeSlot) => void = () => {},
  ) {}

  start(): void {
    this.timer = this.env.after(MEASURE_INTERVAL_MS, () => {
      void this.measure([...this.replicas.all]).finally(() => {
        if (this.timer !== undefined) this.start();
      });
    });
  }

  close(): void {
    this.timer?.cancel();
    this.earlyTimer?.cancel();
    this.timer = undefined;
  }

  get(slot: NodeSlot): SlotSize {
    const size = this.cachedSize(slot);
    if (size === undefined && slot.state.order.isByRange && slot.isLeader) this.measureSoon();
    return size ?? NOT_MEASURED;
  }

  /** The measured size; undefined: the slot's present state was not measured yet. */
  private cachedSize(slot: NodeSlot): SlotSize | undefined {
    const size = this.sizes.get(slot);
    return size?.stateId === slot.state.stateId ? size : undefined;
  }

  private measureSoon(): void {
    this.earlyTimer ??= this.env.after(FIRST_MEASURE_DELAY_MS, () => {
      const isNew = (slot: NodeSlot): boolean =>
        slot.state.order.isByRange && this.cachedSize(slot) === undefined;
      const slots = [...this.replicas.all].filter(isNew);
      void this.measure(slots).finally(() => {
        this.earlyTimer = undefined;
      });
    });
  }

  private async measure(slots: readonly NodeSlot[]): Promise<void> {
    for (const slot of slots) {
      if (this.timer === undefined) return;
      const { stateId } = slot.state;
      try {
        this.sizes.set(slot, { stateId, ...(await this.measureSlot(slot)) });
        this.onMeasured(slot);
      } catch (error) {
        // Warn unless the node is stopping: then the engine is closed, and no size is needed.
        const { groupId, slot: slotNumber } = slot.descriptor;
        if (this.timer !== undefined)
          this.env.log.warn('failed to measure the size of a slot', {
            groupId,
            slot: slotNumber,
            why: error,
          });
      }
    }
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
