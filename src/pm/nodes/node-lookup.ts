/**
 * Finds the node that an operator means, by name or by id. A lost node and its replacement may share a name. Pure.
 *
 * Ids follow the order of registration, and numbers in names need not: `2` counts as an id only if it can't mean a name such as `node-2`. `id:2` is
 * always an id.
 */
import { PmError } from '../errors.js';

/** Which node to prefer when several share a name: the living one (say, as a move's target), or the one that is down (say, for removal). */
export type Meant = 'alive' | 'down';

export interface Named {
  readonly nodeId: number;
  readonly name: string;
}

interface Nodes<Node extends Named> {
  readonly nodes: readonly Node[];
  readonly removedNodes: readonly Named[];
}

const NAMED_MAX = 8;

export function nodeNamed<Node extends Named>(
  state: Nodes<Node>,
  word: string,
  meant: Meant,
  isAlive: (nodeId: number) => boolean,
): Node {
  const named = state.nodes.filter(({ name }) => name === word);
  const fitting = named.filter(({ nodeId }) => isAlive(nodeId) === (meant === 'alive'));
  const [node = byId(state, word), another] = fitting.length > 0 ? fitting : named;
  if (node === undefined) throw new PmError('NOT_FOUND', unknown(state, word));
  if (another === undefined) return node;
  const ids = named.map(({ nodeId }) => `id:${nodeId}`).join(' or ');
  throw new PmError('INVALID_ARGUMENT', `${named.length} nodes are called ${word}: say ${ids}`);
}

function byId<Node extends Named>({ nodes }: Nodes<Node>, word: string): Node | undefined {
  const [, mark, id] = /^(id:)?(\d+)$/.exec(word) ?? [];
  const node = nodes.find(({ nodeId }) => String(nodeId) === id);
  if (node === undefined || mark !== undefined || numberIn(node.name) === id) return node;
  const other = nodes.find(({ name }) => numberIn(name) === id);
  if (other === undefined) return node;
  const either = `${other.name}, or the node of that id, which is called ${node.name}`;
  throw new PmError('INVALID_ARGUMENT', `${id} may be ${either}: say ${other.name} or ${node.name}`);
}

/** The number at the end of a name, without leading zeros: `2` for `node-02`. */
function numberIn(name: string): string | undefined {
  return /0*(\d+)$/.exec(name)?.[1];
}

function unknown(state: Nodes<Named>, word: string): string {
  const removed = state.removedNodes.find(({ nodeId, name }) => String(nodeId) === word || name === word);
  if (removed !== undefined) return `node ${removed.nodeId} (${removed.name}) was removed already`;
  const known = state.nodes.slice(0, NAMED_MAX).map(({ nodeId, name }) => `${name} (${nodeId})`);
  const more = state.nodes.length > NAMED_MAX ? ', ...' : '';
  return `there is no node ${JSON.stringify(word)}; there are ${known.join(', ') || 'none'}${more}`;
}
