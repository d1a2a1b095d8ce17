/**
 * Discovers the placement manager (PM) leader for a node that cannot learn it through Raft. Every node runs a
 * built-in PM, and the PM leader is the one on the node that leads the Raft group with PM's metadata. Raft
 * traffic uses the nodes' peer ports, so this search instead asks the PMs of that group's members, on their
 * manager ports.
 *
 * Without this search, a node whose peer port is blocked would keep a session with its own leaderless
 * built-in PM. The PM leader would show that node as down, and `talus status` on that node would show all
 * other nodes as down and recommend a recovery.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import { type AdminCluster, adminService } from '../../rpc/admin/admin-wire.js';
import { type CallerSecurity, GrpcClient } from '../../rpc/grpc/grpc-client.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import type { Leadership } from '../leadership.js';
import type { State } from '../model.js';

const SEARCH_INTERVAL_MS = 2000;
const QUERY_TIMEOUT_MS = 3000;

export interface LeaderSearchDeps {
  readonly env: Pick<Env, 'after'>;
  readonly leadership: Pick<Leadership, 'knowsLeader' | 'setDiscoveredLeader'>;
  readonly catalog: { readonly state: State | undefined };
  /** Queries the PM at the given address. That PM forwards the call to the leader, if it knows one. */
  queryLeader(address: string): Promise<Pick<AdminCluster, 'clusterId' | 'leaderAddress'>>;
}

export class LeaderSearch {
  private readonly timer: Timer;
  private isSearching = false;
  private isClosed = false;

  constructor(private readonly deps: LeaderSearchDeps) {
    this.timer = every(deps.env, SEARCH_INTERVAL_MS, () => void this.search());
  }

  close(): void {
    this.isClosed = true;
    this.timer.cancel();
  }

  private async search(): Promise<void> {
    const { leadership, catalog } = this.deps;
    const { state } = catalog;
    if (this.isSearching || leadership.knowsLeader || state === undefined) return;
    const members = state.tables.find(isManagerTable)?.groups.flatMap(desiredNodeIds) ?? [];
    const addresses = managerAddresses(state.nodes.filter(({ nodeId }) => members.includes(nodeId)));
    this.isSearching = true;
    const replies = await Promise.all(
      addresses.map((address) => this.deps.queryLeader(address).catch(() => undefined)),
    );
    this.isSearching = false;
    const found = replies.find(
      (reply) => reply?.leaderAddress && reply.clusterId === state.cluster.clusterId,
    );
    if (!this.isClosed) leadership.setDiscoveredLeader(found?.leaderAddress);
  }
}

export async function queryPmLeader(
  address: string,
  security: CallerSecurity,
  env: Env,
): Promise<AdminCluster> {
  const client = new GrpcClient(adminService(), address, security);
  try {
    return await client.unary('GetCluster', { slotsMax: 1 }, env.wallMs() + QUERY_TIMEOUT_MS);
  } finally {
    client.close();
  }
}
