/**
 * The size limits of tables on one node (docs/internals/size-limits.md). While some table has a limit, the node
 * periodically enforces it in the slots that it leads, and exchanges their sizes with its peers. It does not depend
 * on the placement manager, other than to change a limit.
 */
import type { TableLimitChange } from '../../cluster/table-limit.js';
import type { PlacementClient, TableInfo } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';
import { decodeUsageMessage, encodeUsageMessage, type SlotUsageReport } from '../../rpc/codec/usage-codec.js';
import type { PeerTransport } from '../../rpc/transport/transport.js';
import { type Env, pause, type Timer } from '../../runtime/env.js';
import type { Replicas } from '../replicas/replicas.js';
import { notYetReceived, throwRequestFailure } from '../topology/metadata-errors.js';
import type { TopologyView } from '../topology/topology-view.js';
import { LimitedTable } from './limited-table.js';

export interface SizeLimitsNode {
  readonly nodeId: number;
  readonly replicas: Pick<Replicas, 'get'>;
  readonly placement: Pick<PlacementClient, 'setTableLimit'> | undefined;
  publishedTopology(): TopologyView;
}

const UPDATE_INTERVAL_MS = 100;
/** Unchanged sizes are sent again after this long. */
const RESEND_MS = 1000;
/** A report is ignored after this long. It outlasts an election, so that the new leader can start from it. */
const REPORT_LIFETIME_MS = 5000;
const TOPOLOGY_TIMEOUT_MS = 5000;
const TOPOLOGY_POLL_MS = 5;

export class SizeLimits {
  private readonly tables = new Map<number, LimitedTable>();
  private readonly reports = new Map<number, SlotUsageReport & { readonly expiresAtMs: number }>();
  private lastMessage: Buffer | undefined;
  private resendAtMs = 0;
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(
    private readonly env: Env,
    private readonly node: SizeLimitsNode,
    private readonly transport: Pick<PeerTransport, 'send'>,
  ) {}

  /** Returns the table's size as this node knows it, or undefined if the table has no limit. */
  usedBytes(tableId: number): number | undefined {
    return this.tables.get(tableId)?.usedBytes;
  }

  isFull(tableId: number): boolean {
    const table = this.node.publishedTopology().tableById(tableId);
    return table?.sizeLimitBytes !== undefined && this.tables.get(tableId)?.isFull(table) === true;
  }

  /** Asks the placement manager to change a limit, and resolves once the change is in effect on this node. */
  async change({ name }: TableInfo, change: TableLimitChange): Promise<void> {
    const { env, node } = this;
    if (node.placement === undefined) throw new CommandError('ERR the node is starting; nothing was changed');
    const { epoch } = await node.placement.setTableLimit(name, change).catch(throwRequestFailure);
    const deadlineMs = env.monotonicMs() + TOPOLOGY_TIMEOUT_MS;
    while (node.publishedTopology().epoch < epoch) {
      if (env.monotonicMs() >= deadlineMs) throw notYetReceived('limit');
      await pause(env, TOPOLOGY_POLL_MS);
    }
  }

  onMessage(message: Buffer): void {
    this.onReports(decodeUsageMessage(message));
  }

  /** Ignores the reports of deposed leaders. */
  onReports(reports: readonly SlotUsageReport[]): void {
    const expiresAtMs = this.env.monotonicMs() + REPORT_LIFETIME_MS;
    for (const report of reports)
      if (report.term >= (this.reports.get(report.groupId)?.term ?? 0))
        this.reports.set(report.groupId, { ...report, expiresAtMs });
  }

  topologyChanged(): void {
    this.update();
  }

  /** Repeats for as long as some table has a limit. */
  update(): void {
    this.timer?.cancel();
    const { topology } = this.node.publishedTopology();
    const limited = this.isClosed
      ? []
      : topology.tables.filter(
          (table) => table.sizeLimitBytes !== undefined && table.restoreId === undefined,
        );
    const limitedIds = new Set(limited.map(({ tableId }) => tableId));
    for (const [tableId, table] of this.tables) {
      if (limitedIds.has(tableId)) continue;
      table.stop();
      this.tables.delete(tableId);
    }
    const nowMs = this.env.monotonicMs();
    for (const { groupId, expiresAtMs } of this.reports.values())
      if (expiresAtMs <= nowMs) this.reports.delete(groupId);
    if (limited.length === 0) return;
    this.send(limited.flatMap((table) => this.tableFor(table.tableId).update(table)));
    this.timer = this.env.after(UPDATE_INTERVAL_MS, () => this.update());
  }

  close(): void {
    this.isClosed = true;
    this.update();
  }

  private tableFor(tableId: number): LimitedTable {
    const table =
      this.tables.get(tableId) ??
      new LimitedTable({
        env: this.env,
        getReplica: (groupId) => this.node.replicas.get(groupId),
        reportOf: (groupId) => this.reports.get(groupId),
      });
    this.tables.set(tableId, table);
    return table;
  }

  private send(reports: readonly SlotUsageReport[]): void {
    if (reports.length === 0) return;
    const message = encodeUsageMessage(reports);
    const nowMs = this.env.monotonicMs();
    if (this.lastMessage?.equals(message) && nowMs < this.resendAtMs) return;
    this.lastMessage = message;
    this.resendAtMs = nowMs + RESEND_MS;
    // If this node loses a leadership, it must not fall back on a report from before that leadership.
    this.onMessage(message);
    for (const { nodeId } of this.node.publishedTopology().topology.nodes)
      if (nodeId !== this.node.nodeId) this.transport.send(nodeId, 'control', message);
  }
}
