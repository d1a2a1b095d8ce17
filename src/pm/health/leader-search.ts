/**
 * Finds the leading placement manager through the manager ports while this node cannot learn it through the peer port.
 *
 * Without the search, a node whose peer port is blocked would keep a session with its own leaderless manager. The leading manager would show
 * it as down, and `talus status` on that node would show all others as down and advise a recovery.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import { type AdminCluster, adminService } from '../../rpc/admin/admin-wire.js';
import { type CallerSecurity, GrpcClient } from '../../rpc/grpc/grpc-client.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import type { Leadership } from '../leadership.js';
import type { State } from '../model.js';

const SEARCH_EVERY_MS = 2000;
const ASK_TIMEOUT_MS = 3000;

export interface LeaderSearchParts {
  readonly env: Pick<Env, 'after'>;
  readonly leadership: Pick<Leadership, 'knowsLeader' | 'setFoundLeader'>;
  readonly catalog: { readonly state: State | undefined };
  /** Asks the manager at an address. It forwards the call to the leading one, if it knows one. */
  ask(address: string): Promise<Pick<AdminCluster, 'clusterId' | 'leaderAddress'>>;
}

export class LeaderSearch {
  private readonly timer: Timer;
  private isAsking = false;
  private isClosed = false;

  constructor(private readonly parts: LeaderSearchParts) {
    this.timer = every(parts.env, SEARCH_EVERY_MS, () => void this.search());
  }

  close(): void {
    this.isClosed = true;
    this.timer.cancel();
  }

  private async search(): Promise<void> {
    const { leadership, catalog } = this.parts;
    const { state } = catalog;
    if (this.isAsking || leadership.knowsLeader || state === undefined) return;
    const members = state.tables.find(isManagerTable)?.groups.flatMap(desiredNodeIds) ?? [];
    const addresses = managerAddresses(state.nodes.filter(({ nodeId }) => members.includes(nodeId)));
    this.isAsking = true;
    const answers = await Promise.all(
      addresses.map((address) => this.parts.ask(address).catch(() => undefined)),
    );
    this.isAsking = false;
    const found = answers.find(
      (answer) => answer?.leaderAddress && answer.clusterId === state.cluster.clusterId,
    );
    if (!this.isClosed) leadership.setFoundLeader(found?.leaderAddress);
  }
}

export async function askForLeader(
  address: string,
  security: CallerSecurity,
  env: Env,
): Promise<AdminCluster> {
  const client = new GrpcClient(adminService(), address, security);
  try {
    return await client.unary('GetCluster', { slotsMax: 1 }, env.wallMs() + ASK_TIMEOUT_MS);
  } finally {
    client.close();
  }
}
