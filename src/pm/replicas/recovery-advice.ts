/**
 * Returns the advice that `talus status` and error messages give when a table has permanently lost quorum.
 * The commands must match docs/guides/runbook.md.
 */
import { MANAGER_TABLE } from '../../cluster/manager-table.js';
import type { NodeInfo } from '../../cluster/topology.js';
import { hostPort } from '../../rpc/security/credentials.js';

export function recoveryAdvice(
  table: string,
  nodes: readonly NodeInfo[],
  view: { isAlive(nodeId: number): boolean },
): string {
  if (table !== MANAGER_TABLE)
    return `force recovery (recent writes may be lost) with: talus slot recover ${table} --unsafe`;
  const liveNode = nodes.find(({ nodeId }) => view.isAlive(nodeId));
  const from = liveNode === undefined ? '<host:peer-port>' : hostPort(liveNode.host, liveNode.peerPort);
  const lost = new Set(nodes.filter(({ nodeId }) => !view.isAlive(nodeId)).map(({ name }) => name));
  const without = lost.size === 0 ? '' : ` --without ${[...lost].join(',')}`;
  return `recover the metadata first with: talus pm recover --in-nodes --from-nodes ${from}${without}`;
}
