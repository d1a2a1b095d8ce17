/**
 * Checks that the manager ports of the nodes that may be elected placement manager accept connections from this node. Only the leading
 * manager's port is in use, so a firewall in front of another one would otherwise go unnoticed until that node is elected.
 */
import type { NodeInfo } from '../../cluster/topology.js';

const PROBE_INTERVAL_MS = 5000;
/** One failure proves nothing: the peer may have just started, or this process may have been paused. */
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

  /** Starts a round of probes if one is due. `candidates` returns the reachable peers that may be elected. */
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
