/** Builds the dashboard's slot, heat map and command views from PM's metadata and the nodes' reports. */
import type { AdminReplica, AdminSlot } from '../../rpc/admin/admin-wire.js';
import { PmError } from '../errors.js';
import { HealthView } from '../health/health-view.js';
import type { Manager } from '../manager.js';
import { findTable } from '../model.js';
import { slotViews } from '../services/views.js';
import type { CommitIndexHistory } from './commit-index-history.js';
import type { ActivityHistory } from './history.js';
import { type ClockReading, perSecond } from './overview.js';
import { HEAT_STEP_MS, HEAT_STEPS, slotsPerRow } from './slot-heat.js';
import type { CommandsView, HeatView, ReplicaRow, SlotRow, SlotsView } from './wire.js';

function requireTable(manager: Manager, name: string) {
  const table = findTable(manager.state(), name);
  if (table === undefined) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  return table;
}

export function buildSlotsView(
  manager: Manager,
  history: ActivityHistory,
  commitIndexes: CommitIndexHistory,
  now: ClockReading,
  name: string,
): SlotsView {
  const health = new HealthView(manager.nodeRegistry);
  const table = requireTable(manager, name);
  const slots = slotViews(table, health, 0, table.slots, manager.autoSplitter);
  commitIndexes.record(name, now.monotonicMs, slots);
  const isAlive = (nodeId: number): boolean => health.isAlive(nodeId);
  const hotKeys = manager.state().nodes.flatMap(({ nodeId }) => {
    const keys = history.hotKeysOf(nodeId, now.monotonicMs)?.keys ?? [];
    return keys.map(({ key, perMille }) => ({ nodeId, key: toLatin1(key), perMille }));
  });
  return {
    table: name,
    slots: slots.map((slot) => slotRow(slot, isAlive, commitIndexes.earlierCommitIndex(slot.groupId))),
    hotKeys: hotKeys.sort((a, b) => b.perMille - a.perMille),
  };
}

function slotRow(slot: AdminSlot, isAlive: (nodeId: number) => boolean, earlierCommitIndex: number): SlotRow {
  const leader = slot.replicas.find(({ nodeId }) => nodeId === slot.leaderNodeId);
  return {
    leader: slot.leaderNodeId,
    copies: slot.replicas.map((replica) =>
      replicaRow(slot, replica, isAlive(replica.nodeId), earlierCommitIndex),
    ),
    keys: leader?.keys ?? 0,
    bytes: leader?.bytes ?? 0,
    ...(slot.full && { full: slot.full }),
  };
}

function replicaRow(
  slot: AdminSlot,
  replica: AdminReplica,
  isAlive: boolean,
  earlierCommitIndex: number,
): ReplicaRow {
  const state = replicaState(slot, replica, isAlive);
  const lag = state === 'missing' ? 0 : Math.max(0, earlierCommitIndex - replica.lastIndex);
  return { nodeId: replica.nodeId, state, lag };
}

/**
 * Returns the replica's state for display. `damaged` means that it is corrupt, and `missing` that its node is
 * down. `coming` and `leaving` replicas are being added or removed by a membership change, and `here` is a
 * healthy voter.
 */
function replicaState(
  { wishedNodeIds: desiredNodeIds, voterNodeIds }: AdminSlot,
  { nodeId, damaged: corrupt, role, unreachable, lagMs }: AdminReplica,
  isAlive: boolean,
): ReplicaRow['state'] {
  if (corrupt !== '') return 'damaged';
  if (!isAlive) return 'missing';
  if (unreachable) return 'unreachable';
  if (lagMs) return 'lagging';
  if (!desiredNodeIds.includes(nodeId)) return 'leaving';
  const isMember = voterNodeIds.length === 0 || voterNodeIds.includes(nodeId);
  const isFullReplica = role !== 'REPLICA_ROLE_LEARNER' && role !== 'REPLICA_ROLE_UNSPECIFIED';
  return isMember && isFullReplica ? 'here' : 'coming';
}

export function buildHeatView(
  manager: Manager,
  history: ActivityHistory,
  now: ClockReading,
  name: string,
): HeatView {
  const table = requireTable(manager, name);
  const end = Math.floor(now.monotonicMs / HEAT_STEP_MS);
  const rows = history.heat.rowsForTable(table.tableId);
  return {
    table: name,
    slotsPerRow: slotsPerRow(table.slots),
    stepMs: HEAT_STEP_MS,
    endMs: now.wallMs,
    // Include the current, incomplete step, so that new load appears immediately.
    rows: rows.map((row) => row.between(end + 1 - HEAT_STEPS, end + 1).map(Math.round)),
  };
}

export function buildCommandsView(
  manager: Manager,
  history: ActivityHistory,
  now: ClockReading,
  minutes: number,
): CommandsView {
  const { commands, errors } = history.commands.totals(now.monotonicMs, minutes);
  const currentRates = new Map<string, number>();
  for (const { nodeId } of manager.state().nodes) {
    const activity = history.recentReport(nodeId, now.monotonicMs);
    for (const { name, calls } of activity?.commands ?? [])
      currentRates.set(name, (currentRates.get(name) ?? 0) + perSecond(calls, activity!.spanMs));
  }
  return {
    minutes,
    commands: commands.map(({ name, calls, failed, latencies }) => ({
      ...{ name, calls, failed, perSecondNow: currentRates.get(name) ?? 0 },
      p50: latencies.percentile(50),
      p99: latencies.percentile(99),
    })),
    errors: errors.map(([code, count]) => ({ code, count })),
    slow: history.slow.map(({ words, ...slow }) => ({ ...slow, words: words.map(toLatin1) })),
  };
}

/** Converts bytes to a string with one character per byte. The browser decides how to display them. */
function toLatin1(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}
