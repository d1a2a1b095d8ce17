/**
 * Network partition shapes, as lists of directed links that are blocked.
 *
 * Partial partitions are the hardest: two nodes that cannot reach each other but both reach a third, a bridge
 * between two halves, or a ring in which each node sees a different majority. Raft must be safe in all of
 * them, and must make progress once they heal.
 */

import type { NodeId } from '../../src/rpc/transport/transport.js';
import type { Random } from '../../src/runtime/random.js';

export type Link = readonly [from: NodeId, to: NodeId];

export interface Partition {
  readonly shape: string;
  readonly links: readonly Link[];
}

type Shape = (random: Random, one: NodeId, others: readonly NodeId[]) => readonly Link[];

const SHAPES: Readonly<Record<string, Shape>> = {
  'one way': (random, one, others) => [[one, pickNode(random, others)]],
  'a pair': (random, one, others) => bidirectional(one, [pickNode(random, others)]),
  'nothing out': (_random, one, others) => others.map((other) => [one, other] as const),
  'nothing in': (_random, one, others) => others.map((other) => [other, one] as const),
  isolated: (_random, one, others) => bidirectional(one, others),
  'two halves': (random, one, others) => {
    const [mine, theirs] = halves(random, others);
    return [one, ...mine].flatMap((node) => bidirectional(node, theirs));
  },
  'a bridge': (random, _one, others) => {
    const [left, right] = halves(random, others);
    return left.flatMap((node) => bidirectional(node, right));
  },
  'a ring': (_random, one, others) => {
    const ring = [one, ...others];
    const reach = Math.floor(ring.length / 4) || 1;
    const apart = (i: number, j: number): number => Math.min(Math.abs(i - j), ring.length - Math.abs(i - j));
    return ring.flatMap((from, i) =>
      ring.flatMap((to, j) => (apart(i, j) > reach ? [[from, to] as const] : [])),
    );
  },
};

const NAMES = Object.keys(SHAPES);

/** Returns a random partition. `one` is its central node, if the shape has one. */
export function randomPartition(
  random: Random,
  one: NodeId,
  others: readonly NodeId[],
): Partition | undefined {
  if (others.length === 0) return undefined;
  const shape = NAMES[random.below(NAMES.length)]!;
  const links = SHAPES[shape]!(random, one, others);
  return links.length === 0 ? undefined : { shape, links };
}

function bidirectional(one: NodeId, others: readonly NodeId[]): Link[] {
  return others.flatMap((other) => [[one, other] as const, [other, one] as const]);
}

/** Splits the nodes randomly into two sides. The second side is never empty unless there are no nodes. */
function halves(random: Random, nodes: readonly NodeId[]): readonly [NodeId[], NodeId[]] {
  const left: NodeId[] = [];
  const right: NodeId[] = [];
  for (const node of nodes) (random.below(2) === 0 ? left : right).push(node);
  if (right.length === 0 && left.length > 0) right.push(left.pop()!);
  return [left, right];
}

function pickNode(random: Random, nodes: readonly NodeId[]): NodeId {
  return nodes[random.below(nodes.length)]!;
}
