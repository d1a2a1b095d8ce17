/** A slot's state during a restore. It applies log entries with a replica's own code, but without Raft or clients. */
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { mergeStates, put, splitStates } from '../../node/splits/handover-writes.js';
import { stateMachine } from '../../scripting/state-machine.js';
import { EntryExecution } from '../../slot/apply/entry-execution.js';
import type { CheckpointTarget } from '../../slot/checkpoint/checkpointer.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { nodeKey } from '../../slot/model/key-encoding.js';
import { decodeEntry, encodeEntry } from '../../slot/model/log-entry.js';
import { type Interval, isByName, isSameInterval } from '../../slot/model/position.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { Loader } from '../../slot/state/pool/loader.js';
import { loadResidentState } from '../../slot/state/pool/resident.js';
import type { StateMeta } from '../../slot/state/record-codec.js';
import { SlotState } from '../../slot/state/slot-state.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import type { EngineWrite } from '../../storage/engine/engine.js';
import { u32 } from '../../util/bytes.js';
import { DIRTY_BYTES_MAX, type Workspace } from './workspace.js';

export class ReplayedSlot implements CheckpointTarget {
  readonly hasUncommitted = false;
  readonly replicaId: number;
  private readonly loader: Loader;

  private constructor(
    private readonly workspace: Workspace,
    readonly state: SlotState,
    public meta: StateMeta,
  ) {
    this.replicaId = workspace.newReplicaId();
    this.loader = new Loader(workspace, state);
  }

  static async open(
    workspace: Workspace,
    groupId: number,
    interval: Interval,
    { stateId, meta }: StoredState,
  ): Promise<ReplayedSlot> {
    const { engine, checkpointer } = workspace;
    const state = new SlotState(engine, checkpointer.newStateId, stateId, meta, {
      groupId,
      isByRange: isByName(interval.from),
    });
    if (!isSameInterval(interval, state.order.tableInterval)) state.ownership.initialInterval = interval;
    await state.open();
    return new ReplayedSlot(workspace, state, meta);
  }

  async apply({ index, term, kind, data }: BinlogEntry): Promise<void> {
    const timeMs = kind === 'command' ? await this.execute(data, index) : this.meta.timeMs;
    const { configuration } = this.meta;
    this.meta = { appliedIndex: index, appliedTerm: term, timeMs, keys: this.state.keys, configuration };
    if (this.state.buffer.active.bytes >= DIRTY_BYTES_MAX) await this.checkpoint();
  }

  /** Applies a command as the next entry, without advancing the slot's time. */
  applyInternal(command: InternalCommand, featureLevel: number): Promise<void> {
    const { appliedIndex, appliedTerm: term, timeMs } = this.meta;
    const data = encodeEntry({
      featureLevel,
      timeMs,
      seedHigh: 0,
      seedLow: 0,
      bodies: [internalBatch(command)],
    });
    return this.apply({ index: appliedIndex + 1, term, kind: 'command', data });
  }

  /** Completes the split that was just applied, and returns the right half. */
  async split(): Promise<StoredState> {
    const { engine, checkpointer } = this.workspace;
    const [leftId, rightId] = [checkpointer.newStateId(), checkpointer.newStateId()];
    await this.checkpoint();
    const { left, right, writes } = splitStates(engine, this, leftId, rightId, stateMachine.indexer);
    await this.switchTo(left, writes);
    return right;
  }

  /** Completes the merge that was just applied. Both slots must be checkpointed, and the source is consumed. */
  async merge(source: ReplayedSlot): Promise<void> {
    const { engine, checkpointer } = this.workspace;
    const merged = mergeStates(
      engine,
      { target: this, source },
      checkpointer.newStateId(),
      stateMachine.indexer,
    );
    await this.switchTo(merged, [
      ...merged.writes,
      { kind: 'delete', key: nodeKey('state', source.replicaId) },
    ]);
    source.close();
  }

  /** Writes all changes to the engine, and collects some garbage. */
  async checkpoint(): Promise<void> {
    const { checkpointer } = this.workspace;
    checkpointer.add(this);
    await checkpointer.runRound();
    checkpointer.remove(this);
    this.workspace.throwIfFailed();
  }

  freeze(): ReturnType<CheckpointTarget['freeze']> {
    return { frozen: this.state.buffer.freeze(), meta: this.meta };
  }

  onCheckpointed(): void {}

  thaw(): void {
    this.state.thaw();
    this.loader.trim();
  }

  close(): void {
    this.loader.close();
  }

  /** Returns the entry's timestamp. */
  private async execute(data: Buffer, index: number): Promise<number> {
    const { loader, workspace } = this;
    const execution = new EntryExecution(this.state, stateMachine, decodeEntry(data), index);
    if (execution.entry.featureLevel > FEATURE_LEVEL) throw newerRelease(execution.entry.featureLevel);
    for (let needs = execution.resume(loader); needs !== undefined; needs = execution.resume(loader)) {
      const corruption: unknown =
        needs.length > 0 && (await loader.load(needs, execution.progress, execution));
      if (corruption instanceof Error) throw corruption;
      workspace.throwIfFailed();
    }
    loader.release(execution);
    return execution.entry.timeMs;
  }

  private async switchTo({ stateId, meta }: StoredState, writes: readonly EngineWrite[]): Promise<void> {
    const { engine } = this.workspace;
    await engine.write([...writes, put(nodeKey('state', this.replicaId), u32(stateId))], { sync: true });
    this.state.replace(stateId, meta.keys, await loadResidentState(engine, stateId));
    this.meta = meta;
  }
}

export function newerRelease(featureLevel: number): Error {
  return new Error(
    `the backup requires feature level ${featureLevel}: restore it with a newer version of Talus`,
  );
}
