/**
 * What the board shows of slots and of commands. Pure reads of what PM knows.
 */
import type { AdminReplica, AdminSlot } from '../../rpc/admin/admin-wire.js';
import { PmError } from '../errors.js';
import { HealthView } from '../health/health-view.js';
import type { Manager } from '../manager.js';
import { tableNamed } from '../model.js';
import { slotViews } from '../services/views.js';
import type { CommitTrail } from './commit-index-history.js';
import type { History } from './history.js';
import { type Moment, perSecond } from './overview.js';
import { HEAT_STEP_MS, HEAT_STEPS, slotsPerRow } from './slot-heat.js';
import type { CommandsView, CopyRow, HeatView, SlotRow, SlotsView } from './wire.js';

function tableOf(manager: Manager, name: string) {
  const table = tableNamed(manager.state(), name);
  if (table === undefined) throw new PmError('NOT_FOUND', `there is no table ${JSON.stringify(name)}`);
  return table;
}

export function slotsOf(
  manager: Manager,
  history: History,
  trail: CommitTrail,
  now: Moment,
  name: string,
): SlotsView {
  const health = new HealthView(manager.nodeRegistry);
  const table = tableOf(manager, name);
  const slots = slotViews(table, health, 0, table.slots, manager.growth);
  trail.note(name, now.monotonicMs, slots);
  const isAlive = (nodeId: number): boolean => health.isAlive(nodeId);
  const hotKeys = manager.state().nodes.flatMap(({ nodeId }) => {
    const keys = history.hotKeysOf(nodeId, now.monotonicMs)?.keys ?? [];
    return keys.map(({ key, perMille }) => ({ nodeId, key: textOf(key), perMille }));
  });
  return {
    table: name,
    slots: slots.map((slot) => slotRow(slot, isAlive, trail.before(slot.groupId))),
    hotKeys: hotKeys.sort((a, b) => b.perMille - a.perMille),
  };
}

function slotRow(slot: AdminSlot, isAlive: (nodeId: number) => boolean, committed: number): SlotRow {
  const leader = slot.replicas.find(({ nodeId }) => nodeId === slot.leaderNodeId);
  return {
    leader: slot.leaderNodeId,
    copies: slot.replicas.map((replica) => copyRow(slot, replica, isAlive(replica.nodeId), committed)),
    keys: leader?.keys ?? 0,
    bytes: leader?.bytes ?? 0,
    ...(slot.full && { full: slot.full }),
  };
}

function copyRow(slot: AdminSlot, replica: AdminReplica, isAlive: boolean, committed: number): CopyRow {
  const state = stateOf(slot, replica, isAlive);
  const lag = state === 'missing' ? 0 : Math.max(0, committed - replica.lastIndex);
  return { nodeId: replica.nodeId, state, lag };
}

function stateOf(
  { wishedNodeIds, voterNodeIds }: AdminSlot,
  { nodeId, damaged, role, unreachable, lagMs }: AdminReplica,
  isAlive: boolean,
): CopyRow['state'] {
  if (damaged !== '') return 'damaged';
  if (!isAlive) return 'missing';
  if (unreachable) return 'unreachable';
  if (lagMs) return 'lagging';
  if (!wishedNodeIds.includes(nodeId)) return 'leaving';
  const isMember = voterNodeIds.length === 0 || voterNodeIds.includes(nodeId);
  const isWhole = role !== 'REPLICA_ROLE_LEARNER' && role !== 'REPLICA_ROLE_UNSPECIFIED';
  return isMember && isWhole ? 'here' : 'coming';
}

export function heatOf(manager: Manager, history: History, now: Moment, name: string): HeatView {
  const table = tableOf(manager, name);
  const end = Math.floor(now.monotonicMs / HEAT_STEP_MS);
  const rows = history.heat.of(table.tableId);
  return {
    table: name,
    slotsPerRow: slotsPerRow(table.slots),
    stepMs: HEAT_STEP_MS,
    endMs: now.wallMs,
    // The present step is included, so that new load shows at once.
    rows: rows.map((row) => row.between(end + 1 - HEAT_STEPS, end + 1).map(Math.round)),
  };
}

export function commandsOf(manager: Manager, history: History, now: Moment, minutes: number): CommandsView {
  const { commands, errors } = history.commands.totals(now.monotonicMs, minutes);
  const present = new Map<string, number>();
  for (const { nodeId } of manager.state().nodes) {
    const activity = history.present(nodeId, now.monotonicMs);
    for (const { name, calls } of activity?.commands ?? [])
      present.set(name, (present.get(name) ?? 0) + perSecond(calls, activity!.spanMs));
  }
  return {
    minutes,
    commands: commands.map(({ name, calls, failed, latencies }) => ({
      ...{ name, calls, failed, perSecondNow: present.get(name) ?? 0 },
      p50: latencies.percentile(50),
      p99: latencies.percentile(99),
    })),
    errors: errors.map(([code, count]) => ({ code, count })),
    slow: history.slow.map(({ words, ...slow }) => ({ ...slow, words: words.map(textOf) })),
  };
}

/** One character a byte: the page decides how bytes are shown. */
function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}
