/**
 * Decommissions a surplus node after `local-nodes` has been lowered, with the same steps as an operator: drain
 * the node, stop it, and remove it from the cluster.
 *
 * Each step is derived from the cluster's current state, so a removal resumes after any interruption. The
 * placement manager (PM) rejects the removal of a node that a slot still depends on.
 */
import type { Identity } from '../../node/identity/data-directory.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import { plural } from '../../util/plural.js';

export interface LeavingNode {
  /** Undefined until the node has registered. */
  readonly identity: Identity | undefined;
  /** Starts the node's process, unless it is running. */
  start(): void;
  stop(): Promise<void>;
}

export type RemovalAdmin = Pick<AdminClient, 'getCluster' | 'drainNode' | 'removeNode'>;

/**
 * Performs the next step. Returns what the removal is waiting for, or undefined once PM has confirmed it, after
 * which the node's files may be deleted. If it rejects, call it again.
 */
export async function advanceRemoval(admin: RemovalAdmin, node: LeavingNode): Promise<string | undefined> {
  const { identity } = node;
  // PM may already have assigned replicas to a node that has not stored its identity yet.
  if (identity === undefined) return 'waiting for the node to register';
  const { clusterId, nodes } = await admin.getCluster();
  if (clusterId !== identity.clusterId) return `the node belongs to another cluster (${identity.clusterId})`;
  const selector = `id:${identity.nodeId}`;
  const member = nodes.find(({ nodeId }) => nodeId === identity.nodeId);
  if (member !== undefined && (!member.draining || member.slots > 0)) {
    node.start();
    await admin.drainNode(selector);
    return `moving the replicas of ${plural(member.slots, 'slot')} to other nodes`;
  }
  await node.stop();
  if (member?.alive) return 'waiting for the node to stop';
  // Absence from the list is not proof of removal, because the node may have registered a moment ago.
  await admin.removeNode(selector).catch((error: Error) => {
    if (!error.message.endsWith('has already been removed')) throw error;
  });
  return undefined;
}
