/**
 * Keeps a PM with new, empty metadata from starting a second cluster beside an existing one.
 *
 * Embedded metadata belongs to one PM. So a PM that lost its folder, or was started beside another one, founds a second cluster by mistake, and nodes
 * that joined it would be missing in the first. PM can detect the first in two ways: nodes of that cluster connect here, and a new node names all
 * PMs that it knows. While this PM has no nodes of its own, it then refuses to register any.
 */

import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';

export interface ForeignClusterGuardOptions {
  readonly env: Env;
  state(): State;
  /** Asks another PM about its cluster; rejects when that one doesn't answer. */
  readonly queryPm?: (address: string) => Promise<AdminCluster>;
}

/** How long another cluster is remembered. Refused nodes ask again every few seconds. */
const SIGHTING_TTL_MS = 60_000;
/** How many of the PMs that a node names are asked. */
const QUERIED_PMS_MAX = 8;

export class ForeignClusterGuard {
  private sighting: { readonly text: string; readonly atMs: number } | undefined;

  constructor(private readonly options: ForeignClusterGuardOptions) {}

  /** Why this PM takes no nodes; undefined: it does. */
  get notice(): string | undefined {
    const { sighting, options } = this;
    const isRecent = sighting !== undefined && options.env.monotonicMs() - sighting.atMs < SIGHTING_TTL_MS;
    return isRecent && options.state().nodes.length === 0 ? sighting.text : undefined;
  }

  /** Refuses a node of another cluster. */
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

  /** Refuses a new node if another PM has a cluster already. */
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

  /** Whether this PM must refuse nodes: it has none, and the other cluster has some. If both are empty, the smaller cluster id wins. */
  private yieldsTo({ clusterId, nodes }: AdminCluster): boolean {
    const own = this.options.state();
    if (clusterId === own.cluster.clusterId || own.nodes.length > 0) return false;
    return nodes.length > 0 || clusterId < own.cluster.clusterId;
  }

  private describeConflict(address: string, { clusterId }: AdminCluster): string {
    const own = this.options.state().cluster.clusterId;
    return (
      `the PM at ${address} already manages cluster ${clusterId}, and this PM would create a second cluster (${own}); ` +
      'to run several PMs, store their metadata in etcd (metadata: etcd://...), because an embedded store supports only one PM'
    );
  }

  private recordSighting(text: string): void {
    const { env } = this.options;
    if (this.notice !== text) env.log.warn('this PM is not accepting nodes', { why: text });
    this.sighting = { text, atMs: env.monotonicMs() };
  }
}
