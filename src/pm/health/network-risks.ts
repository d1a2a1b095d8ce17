/**
 * Reports network failures between running nodes as risks (warnings) for `talus status`. Each risk states
 * which nodes cannot connect to which address: a peer port, which carries the traffic between nodes, or a
 * manager port, on which a node's built-in placement manager listens. Nodes that are down are omitted,
 * because the risks for their slots already mention them.
 */
import type { NodeInfo } from '../../cluster/topology.js';
import { hostPort } from '../../rpc/security/credentials.js';
import type { HealthView } from './health-view.js';
import type { Risk } from './risks.js';

const LISTED_NODES_MAX = 8;

export interface FailedLink {
  readonly from: NodeInfo;
  readonly to: NodeInfo;
  /** `silent` means that the connection to the peer port is open, but no heartbeats arrive. */
  readonly kind: 'peer-port' | 'manager-port' | 'silent';
}

export function failedLinks(nodes: readonly NodeInfo[], view: HealthView): readonly FailedLink[] {
  const running = new Map(nodes.flatMap((node) => (view.isAlive(node.nodeId) ? [[node.nodeId, node]] : [])));
  return [...running.values()].flatMap((from) => {
    const linkTo = (nodeId: number, kind: FailedLink['kind'] | undefined): FailedLink[] => {
      const to = running.get(nodeId);
      return to === undefined || kind === undefined ? [] : [{ from, to, kind }];
    };
    const { unreachablePeers = [], blockedManagerNodeIds = [] } = view.observations.get(from.nodeId) ?? {};
    return [
      ...unreachablePeers.flatMap(({ nodeId }) => linkTo(nodeId, peerFailure(from.nodeId, nodeId, view))),
      ...blockedManagerNodeIds.flatMap((nodeId) => linkTo(nodeId, 'manager-port')),
    ];
  });
}

function peerFailure(from: number, to: number, view: HealthView): FailedLink['kind'] | undefined {
  const link = view.failedLink(from, to);
  if (link === undefined) return undefined;
  if (!link.isConnected) return 'peer-port';
  // A peer sends heartbeats on the connection that it opens itself. If the peer reports that it cannot
  // connect, that already explains the silence.
  return view.failedLink(to, from)?.isConnected === false ? undefined : 'silent';
}

export function networkRisks(nodes: readonly NodeInfo[], view: HealthView): readonly Risk[] {
  const links = failedLinks(nodes, view);
  const risks = (['peer-port', 'silent', 'manager-port'] as const).flatMap((kind) =>
    groupBySources(links.filter((link) => link.kind === kind)).map(
      ({ sources, targets }): Risk => ({ kind: 'unreachable', text: describe(kind, sources, targets) }),
    ),
  );
  const disconnected = nodes.filter(({ nodeId }) => view.isDisconnected(nodeId));
  if (disconnected.length === 0) return risks;
  const text = `${formatList(disconnected.map(label))}: running, but not connected to the placement manager (PM); check network access to PM's port`;
  return [...risks, { kind: 'disconnected', text }];
}

/**
 * Groups the targets that are unreachable from the same set of nodes, so that one bad firewall rule produces
 * one line.
 */
function groupBySources(links: readonly FailedLink[]): { sources: NodeInfo[]; targets: NodeInfo[] }[] {
  const sourcesOf = new Map<NodeInfo, NodeInfo[]>();
  for (const { from, to } of links) {
    if (!sourcesOf.has(to)) sourcesOf.set(to, []);
    sourcesOf.get(to)!.push(from);
  }
  const groups = new Map<string, { sources: NodeInfo[]; targets: NodeInfo[] }>();
  for (const [target, sources] of sourcesOf) {
    const key = sources.map(({ nodeId }) => nodeId).join();
    if (!groups.has(key)) groups.set(key, { sources, targets: [] });
    groups.get(key)!.targets.push(target);
  }
  return [...groups.values()];
}

function describe(kind: FailedLink['kind'], sources: NodeInfo[], targets: NodeInfo[]): string {
  const from = formatList(sources.map(label));
  if (kind === 'silent') return `heartbeats from ${formatList(targets.map(label))} are not reaching ${from}`;
  const addresses = targets.map((node) => {
    const port = kind === 'peer-port' ? node.peerPort : (node.managerPort ?? 0);
    return `${label(node)} at ${hostPort(node.host, port)}`;
  });
  return `${from} cannot connect to the ${kind.replace('-', ' ')} of ${formatList(addresses)}`;
}

function label({ name, nodeId }: NodeInfo): string {
  return `${name} (${nodeId})`;
}

function formatList(items: readonly string[]): string {
  const more = items.length - LISTED_NODES_MAX;
  return `${items.slice(0, LISTED_NODES_MAX).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}
