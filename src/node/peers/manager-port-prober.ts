/**
 * Probes whether this node can connect to the manager port of each node that could be elected leader of the
 * built-in placement manager (PM). Only the PM leader's port is in use, so a firewall that blocks another
 * node's port would otherwise go unnoticed until that node is elected.
 */
import type { NodeInfo } from '../../cluster/topology.js';

const PROBE_INTERVAL_MS = 5000;
/** A single failure is inconclusive: the peer may have just started, or this process may have been paused. */
const FAILURES_MIN = 2;

export class ManagerPortProber {
  /** Consecutive failures by node id. */
  private failures = new Map<number, number>();
  private dueMs = PROBE_INTERVAL_MS;
  private isProbing = false;

  constructor(private readonly canConnect: (host: string, port: number) => Promise<boolean>) {}

  get blockedNodeIds(): readonly number[] {
    return [...this.failures].flatMap(([nodeId, failures]) => (failures >= FAILURES_MIN ? [nodeId] : []));
  }

  /**
   * Starts a round of probes if one is due. `candidates` returns the reachable peers that could be elected.
   */
  probeIfDue(nowMs: number, candidates: () => readonly NodeInfo[]): void {
    if (this.isProbing || nowMs < this.dueMs) return;
    this.dueMs = nowMs + PROBE_INTERVAL_MS;
    this.isProbing = true;
    void Promise.all(candidates().map((node) => this.probe(node))).then((failures) => {
      this.failures = new Map(failures);
      this.isProbing = false;
    });
  }

  private async probe({ nodeId, host, managerPort }: NodeInfo): Promise<[nodeId: number, failures: number]> {
    const isOpen = managerPort === undefined || (await this.canConnect(host, managerPort));
    return [nodeId, isOpen ? 0 : (this.failures.get(nodeId) ?? 0) + 1];
  }
}
