/**
 * Resolves a node name or id that an operator typed. A failed node and its replacement may have the same
 * name.
 *
 * Ids follow the order of registration, which need not match the numbers in node names. `2` is therefore
 * treated as an id only if it cannot be confused with a name such as `node-2`. `id:2` is always an id.
 */
import { PmError } from '../errors.js';

/**
 * Selects which node to prefer when several have the same name: the live one (for example, as the target of a
 * move) or the one that is down (for example, for removal).
 */
export type LivenessPreference = 'alive' | 'down';

export interface NamedNode {
  readonly nodeId: number;
  readonly name: string;
}

interface Nodes<Node extends NamedNode> {
  readonly nodes: readonly Node[];
  readonly removedNodes: readonly NamedNode[];
}

const LISTED_NODES_MAX = 8;

export function findNodeByNameOrId<Node extends NamedNode>(
  state: Nodes<Node>,
  nodeRef: string,
  preference: LivenessPreference,
  isAlive: (nodeId: number) => boolean,
): Node {
  const sameName = state.nodes.filter(({ name }) => name === nodeRef);
  const preferred = sameName.filter(({ nodeId }) => isAlive(nodeId) === (preference === 'alive'));
  const [node = findById(state, nodeRef), another] = preferred.length > 0 ? preferred : sameName;
  if (node === undefined) throw new PmError('NOT_FOUND', notFoundMessage(state, nodeRef));
  if (another === undefined) return node;
  const ids = sameName.map(({ nodeId }) => `id:${nodeId}`).join(' or ');
  throw new PmError('INVALID_ARGUMENT', `${sameName.length} nodes are named ${nodeRef}; specify ${ids}`);
}

/** Returns the nodes with this `machine` setting. Throws if there are none. */
export function findNodesOnMachine<Node extends { readonly machine?: string }>(
  nodes: readonly Node[],
  machine: string,
): readonly Node[] {
  const known = [...new Set(nodes.flatMap((node) => node.machine || []))];
  if (known.includes(machine)) return nodes.filter((node) => node.machine === machine);
  const more = known.length > LISTED_NODES_MAX ? ', ...' : '';
  throw new PmError(
    'NOT_FOUND',
    `machine ${JSON.stringify(machine)} does not exist; known machines: ${known.slice(0, LISTED_NODES_MAX).join(', ') || 'none'}${more}`,
  );
}

function findById<Node extends NamedNode>({ nodes }: Nodes<Node>, nodeRef: string): Node | undefined {
  const [, idPrefix, id] = /^(id:)?(\d+)$/.exec(nodeRef) ?? [];
  const node = nodes.find(({ nodeId }) => String(nodeId) === id);
  if (node === undefined || idPrefix !== undefined || trailingNumber(node.name) === id) return node;
  const other = nodes.find(({ name }) => trailingNumber(name) === id);
  if (other === undefined) return node;
  throw new PmError(
    'INVALID_ARGUMENT',
    `node "${id}" is ambiguous: it matches both ${other.name} (by name) and ${node.name} (by ID); specify the full name`,
  );
}

/** Returns the number at the end of a name, without leading zeros. For `node-02` this is `2`. */
function trailingNumber(name: string): string | undefined {
  return /0*(\d+)$/.exec(name)?.[1];
}

function notFoundMessage(state: Nodes<NamedNode>, nodeRef: string): string {
  const removed = state.removedNodes.find(({ nodeId, name }) =>
    [`${nodeId}`, `id:${nodeId}`, name].includes(nodeRef),
  );
  if (removed !== undefined) return `node ${removed.nodeId} (${removed.name}) has already been removed`;
  const known = state.nodes.slice(0, LISTED_NODES_MAX).map(({ nodeId, name }) => `${name} (${nodeId})`);
  const more = state.nodes.length > LISTED_NODES_MAX ? ', ...' : '';
  return `node ${JSON.stringify(nodeRef)} does not exist; known nodes: ${known.join(', ') || 'none'}${more}`;
}
