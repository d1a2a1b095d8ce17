/** Opens a node's storage engine and binlog, and reconciles them after a crash or corruption. */

import { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import {
  appliedIndexLookup,
  finishInstalls,
  maxSnapshotStateId,
  type StoredState,
} from '../../slot/checkpoint/stored-states.js';
import type { OpenedBinlog } from '../../storage/binlog/recovery.js';
import { closeQuietly } from '../../util/closing.js';
import type { NodeSettings } from '../config/settings.js';
import type { DegradedReplicas } from '../replicas/degraded-replicas.js';
import { RetiredLogs } from '../replicas/retired-logs.js';
import type { NodeRuntime } from '../runtime.js';
import { openNodeBinlog } from './open-binlog.js';
import { type OpenedEngine, openNodeEngine, recordEngineLosses } from './open-engine.js';

export interface OpenedStorage extends OpenedEngine {
  readonly checkpointer: Checkpointer;
  readonly recovery: OpenedBinlog;
  readonly retiredLogs: RetiredLogs;
  /** The state from which each replica resumes. */
  readonly stored: ReadonlyMap<number, StoredState>;
}

/** `degraded` is not called before this has resolved. */
export async function openStorage(
  runtime: NodeRuntime,
  settings: NodeSettings,
  degraded: () => DegradedReplicas,
): Promise<OpenedStorage> {
  const opened = await openNodeEngine(runtime, settings.valueLog, {
    onUnreadableRow: (row, error) => degraded().onUnreadableRow(row, error),
    onRepaired: () => degraded().onRepaired(),
  });
  const { engine, states } = opened;
  await using onFailure = new AsyncDisposableStack();
  onFailure.adopt(engine, closeQuietly);
  const checkpointer = new Checkpointer(
    runtime.env,
    engine,
    settings.checkpoint,
    states.lastStateId,
    runtime.fatal,
  );
  onFailure.adopt(checkpointer, closeQuietly);
  const recovery = await openNodeBinlog(
    runtime,
    {
      ...settings.binlog,
      onPinned: () => void checkpointer.runRound(),
      onUnreadable: (replicaId, index) => degraded().onUnreadableLog(replicaId, index),
    },
    appliedIndexLookup(states),
  );
  onFailure.adopt(recovery.binlog, closeQuietly);
  checkpointer.skipStateIds(maxSnapshotStateId(recovery.replicas.values()));
  const stored = await finishInstalls(engine, states, recovery.replicas.values());
  await recordEngineLosses(runtime, opened, stored);
  const retiredLogs = new RetiredLogs(runtime, recovery.binlog);
  await retiredLogs.load();
  onFailure.move();
  return { ...opened, checkpointer, recovery, retiredLogs, stored };
}
