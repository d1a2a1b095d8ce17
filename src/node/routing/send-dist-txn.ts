/**
 * Sends a batch of units from a client's node to the node that runs it as a transaction (`node/txn/transactions.ts`), and
 * sends it again when that is safe.
 */
import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import { isWrite } from '../../commands/core/command-table.js';
import { pause } from '../../runtime/env.js';
import { ONE_DATABASE, ONE_SLOT } from '../../slot/model/call-flags.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { DistTxn, TableCommand } from './dist-txn.js';
import { NO_LEADER, REROUTE_PAUSE_MS, type RouteOutcome } from './route.js';
import type { Router } from './router.js';
import { type SessionQueue, sendToSlot } from './session-queue.js';
import { type PipelineClient, type Unit, type UnitCommand, withWatchConflict } from './unit.js';

/** What a batch waits for, until the no-leader timeout. */
export interface Patience {
  /** Whether it is sent again after `moved`, even if this node knows no newer layout. */
  readonly waitsForLayout: boolean;
  /** Whether it is sent again after `timeout`, which means that it needs a locked key or an unavailable slot. */
  readonly waitsForLocks: boolean;
  waitsForLeader(groupId: number): boolean;
}

export interface DistTxnResult {
  readonly outcome: RouteOutcome;
  readonly anchor: number;
  /** Whether the replies may end after any unit. */
  readonly isPrefix: boolean;
}

/** A transaction that was rejected has had no effect, so it can be sent again. */
export async function sendDistTxn(
  queue: SessionQueue,
  units: readonly Unit[],
  client: PipelineClient,
  patience: Patience,
): Promise<DistTxnResult> {
  const { env, settings, node } = queue.router;
  const deadlineMs = env.cachedMonotonicMs() + settings.noLeaderTimeoutMs;
  const commands = units.length === 1 ? units[0]!.commands : units.flatMap((unit) => unit.commands);
  const kind = units.some((unit) => unit.kind === 'write') ? 'write' : 'read';
  // `unitSizes` also tells the anchor's node that it must track the keys.
  const isTracking = queue.onUntrackedReads !== undefined;
  const [first] = commands;
  if (first?.request.keys.length === 0 && !knowsAnyLeader(queue.router, first.table)) {
    const anchor = first.table.groups[0]!.groupId;
    if (patience.waitsForLeader(anchor)) await waitForAnyLeader(queue.router, first.table);
    if (!knowsAnyLeader(queue.router, first.table)) return { outcome: NO_LEADER, anchor, isPrefix: false };
  }
  for (let hasChangedAnchor = false; ;) {
    const { layout, featureLevel } = node.topology();
    const hasParts = featureLevel >= PARTS_LEVEL;
    if (!hasParts) queue.onUntrackedReads?.(commands.map(({ request }) => request));
    const distTxn: DistTxn = {
      kind: 'distTxn',
      watched: units[0]!.watched,
      commands: commands.map((command) => toTableCommand(command, client, hasParts)),
      ...(hasParts &&
        (units.length > 1 || isTracking) && { unitSizes: units.map((unit) => unit.commands.length) }),
    };
    const anchor = chooseAnchor(queue.router, commands, distTxn);
    const outcome = patience.waitsForLeader(anchor)
      ? withWatchConflict(units[0]!, await sendToSlot(queue, anchor, kind, distTxn))
      : NO_LEADER;
    const result = { outcome, anchor, isPrefix: distTxn.unitSizes !== undefined };
    if (outcome.kind !== 'rejected') return result;
    const hasTables = commands.every(({ table }) => node.topology().tableById(table.tableId) !== undefined);
    // The other slots may have leaders.
    if (
      outcome.reason === 'noLeader' &&
      !hasChangedAnchor &&
      hasTables &&
      !mayNeedSlot(anchor, commands, distTxn, queue.router)
    ) {
      hasChangedAnchor = true;
      if (chooseAnchor(queue.router, commands, distTxn) !== anchor) continue;
    }
    const mayRetry =
      outcome.reason === 'moved'
        ? patience.waitsForLayout || node.topology().layout !== layout
        : outcome.reason === 'timeout' && patience.waitsForLocks;
    if (!mayRetry || !hasTables || env.monotonicMs() >= deadlineMs) return result;
    await pause(env, REROUTE_PAUSE_MS);
  }
}

/** Returns false if nothing that the transaction declares is in the slot. */
function mayNeedSlot(
  groupId: number,
  commands: readonly UnitCommand[],
  { watched }: DistTxn,
  { node }: Router,
): boolean {
  const declaresSlot = ({ table, request: { spec, keys } }: UnitCommand): boolean =>
    keys.length === 0
      ? spec.scripts?.kind !== 'call'
      : keys.some((key) => groupIdOfKey(node.topology().tableById(table.tableId)!, key) === groupId);
  return commands.some(declaresSlot) || watched.some((item) => item.groupId === groupId);
}

/** Also returns true if there is no choice of slot, or the layout is outdated. */
function knowsAnyLeader({ leaders, node }: Router, { tableId, groups }: TableInfo): boolean {
  if (groups.length === 1 || groups.some(({ groupId }) => leaders.get(groupId) !== undefined)) return true;
  return node.topology().tableById(tableId)?.groups.length !== groups.length;
}

/** A node without replicas of a table knows its leaders only if it asks for them. */
async function waitForAnyLeader({ leaders, env, settings }: Router, { groups }: TableInfo): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = env.after(Math.min(settings.noLeaderTimeoutMs, settings.requestTimeoutMs), resolve);
  for (const { groupId } of groups) leaders.whenKnown(groupId, resolve);
  await promise;
  timer.cancel();
  for (const { groupId } of groups) leaders.stopWaiting(groupId, resolve);
}

function toTableCommand(
  { table, request: { spec, argv } }: UnitCommand,
  client: PipelineClient,
  hasParts: boolean,
): TableCommand {
  const { tableId } = table;
  if (spec.scripts === undefined) return { tableId, argv };
  return {
    tableId,
    argv,
    user: client.scriptUser(spec, table),
    flags: hasParts ? flagsOf(client) : undefined,
  };
}

function flagsOf({ isConfined, hasTableList }: PipelineClient): number | undefined {
  return (isConfined ? ONE_SLOT : 0) | (hasTableList ? ONE_DATABASE : 0) || undefined;
}

/**
 * Returns the slot whose leader runs the transaction, and whose log records its outcome. That is its only slot, if it
 * declares keys in just one. Any other transaction goes to the node that leads the table's first available slot, where it can
 * share a batch with those that it would otherwise compete with.
 */
function chooseAnchor(
  { node, leaders }: Router,
  commands: readonly UnitCommand[],
  { watched }: DistTxn,
): number {
  // Scripts and functions are looked up in the anchor. Only a quorum table can hide a failover.
  const main =
    commands.find(({ request }) => request.spec.group === 'scripting') ??
    commands.find(({ table }) => table.mode !== 'async') ??
    commands[0];
  if (main === undefined) return watched[0]!.groupId;
  const table: TableInfo = node.topology().tableById(main.table.tableId) ?? main.table;
  const home = table.groups.find(({ groupId }) => leaders.get(groupId) !== undefined)?.groupId;
  const homeNodeId = home && leaders.get(home)!.nodeId;
  let only: number | undefined;
  let isOnly = true;
  // A slot that is written has a part anyway.
  for (const wantsWrite of [true, false])
    for (const { table: own, request } of commands) {
      if (own.tableId !== table.tableId || isWrite(request.spec) !== wantsWrite) continue;
      for (const key of request.keys) {
        const groupId = groupIdOfKey(table, key);
        if (home === undefined || leaders.get(groupId)?.nodeId === homeNodeId) return groupId;
        only ??= groupId;
        isOnly &&= groupId === only;
      }
    }
  return (isOnly ? only : undefined) ?? home ?? table.groups[0]!.groupId;
}
