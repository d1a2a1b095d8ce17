/**
 * Prevents a placement manager (PM) with new, empty metadata from accidentally bootstrapping a second cluster
 * next to an existing one.
 *
 * An embedded metadata store belongs to a single PM. A PM that has lost its data directory, or was started
 * alongside another PM, therefore initializes a new cluster, and any nodes that joined it would be missing
 * from the original cluster. PM can detect the original cluster in two ways: nodes of that cluster try to
 * register, or a new node lists another PM that already has a cluster. In either case, this PM rejects all
 * registrations for as long as it has no nodes of its own.
 */

import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';

export interface ForeignClusterGuardOptions {
  readonly env: Env;
  state(): State;
  /** Queries another PM for its cluster. Rejects if that PM does not respond. */
  readonly queryPm?: (address: string) => Promise<AdminCluster>;
}

/** How long a detected foreign cluster is remembered. Rejected nodes retry every few seconds. */
const SIGHTING_TTL_MS = 60_000;
/** The maximum number of PMs to query from the list that a node provides. */
const QUERIED_PMS_MAX = 8;

export class ForeignClusterGuard {
  private sighting: { readonly text: string; readonly atMs: number } | undefined;

  constructor(private readonly options: ForeignClusterGuardOptions) {}

  /** The reason why this PM rejects all registrations. Undefined if it accepts them. */
  get notice(): string | undefined {
    const { sighting, options } = this;
    const isRecent = sighting !== undefined && options.env.monotonicMs() - sighting.atMs < SIGHTING_TTL_MS;
    return isRecent && options.state().nodes.length === 0 ? sighting.text : undefined;
  }

  /** Throws if the registering node belongs to another cluster. */
  rejectForeignNode(clusterId: string | undefined): void {
    const { cluster, nodes } = this.options.state();
    if (!clusterId || clusterId === cluster.clusterId) return;
    const reason = `the node belongs to cluster ${clusterId}, but this PM manages cluster ${cluster.clusterId}`;
    if (nodes.length > 0) throw new PmError('FAILED_PRECONDITION', reason);
    const remedy =
      "if the cluster's metadata was lost, rebuild it from the nodes with talus pm recover; otherwise configure the nodes with the address of their own PM";
    this.recordSighting(
      `nodes of cluster ${clusterId} are trying to register, but this PM has new, empty metadata (cluster ${cluster.clusterId}): ${remedy}`,
    );
    throw new PmError('FAILED_PRECONDITION', `${reason}, which is new and empty: ${remedy}`);
  }

  /** Throws if this PM must not register a new node because another PM already has a cluster. */
  async rejectIfOtherClusterExists(pmAddresses: readonly string[]): Promise<void> {
    const { queryPm } = this.options;
    const addresses = queryPm === undefined ? [] : pmAddresses.slice(0, QUERIED_PMS_MAX);
    await Promise.all(
      addresses.map(async (address) => {
        const other = await queryPm!(address).catch(() => undefined);
        if (other !== undefined && this.yieldsTo(other))
          this.recordSighting(this.describeConflict(address, other));
      }),
    );
    const { notice } = this;
    if (notice !== undefined)
      throw new PmError('FAILED_PRECONDITION', `this PM is not accepting nodes: ${notice}`);
  }

  /**
   * Returns whether this PM must yield to the other cluster, which is the case if this PM has no nodes and
   * the other has some. If neither has nodes, the smaller cluster id wins.
   */
  private yieldsTo({ clusterId, nodes }: AdminCluster): boolean {
    const own = this.options.state();
    if (clusterId === own.cluster.clusterId || own.nodes.length > 0) return false;
    return nodes.length > 0 || clusterId < own.cluster.clusterId;
  }

  private describeConflict(address: string, { clusterId }: AdminCluster): string {
    const own = this.options.state().cluster.clusterId;
    return (
      `the PM at ${address} already manages cluster ${clusterId}, and this PM would create a second cluster (${own}); ` +
      'the embedded store supports only one PM, so use etcd (metadata: etcd://...) to run several'
    );
  }

  private recordSighting(text: string): void {
    const { env } = this.options;
    if (this.notice !== text) env.log.warn('this PM is not accepting nodes', { why: text });
    this.sighting = { text, atMs: env.monotonicMs() };
  }
}
