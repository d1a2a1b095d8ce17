/**
 * Chooses the node name for a machine that joins the cluster. A reinstalled machine gets the name of the node
 * that it replaces, which also makes the placement manager (PM) assign it that node's replicas immediately
 * (`pm/replicas/dead-node-replacement.ts`). Any other machine gets a unique name: its host name, with a
 * number appended if necessary.
 */
import type { NodeInfo } from '../../cluster/topology.js';
import type { JoinRequest } from '../../join/join-wire.js';
import { maxOf } from '../../util/lists.js';
import { PmError } from '../errors.js';

export interface JoinMembers {
  readonly nodes: readonly NodeInfo[];
  /**
   * False while this PM has not received the nodes' reports, during which running nodes appear to be down.
   */
  readonly isLivenessKnown: boolean;
  isAlive(nodeId: number): boolean;
}

type JoiningNode = Omit<JoinRequest, 'secret'>;

/** A name that was assigned to a machine that may not have registered yet. */
interface Reservation {
  readonly joining: JoiningNode;
  /**
   * The highest node id at the time of the reservation. The reservation ends when a node with this name and a
   * higher id registers.
   */
  readonly lastNodeId: number;
}

/** When there are more reservations than this, the oldest is dropped. */
const RESERVATIONS_MAX = 1000;

export class JoinNames {
  private readonly reservations = new Map<string, Reservation>();

  /**
   * Assigns and reserves a name. Throws `ALREADY_EXISTS` if the operator chose the name of a running node.
   */
  assign(joining: JoiningNode, members: JoinMembers): string {
    const name = joining.isNameChosen ? checkChosenName(joining, members) : this.choose(joining, members);
    const nodeIds = members.nodes.map(({ nodeId }) => nodeId);
    this.reservations.delete(name);
    this.reservations.set(name, { joining, lastNodeId: maxOf(nodeIds, 0) });
    if (this.reservations.size > RESERVATIONS_MAX)
      this.reservations.delete(this.reservations.keys().next().value!);
    return name;
  }

  private choose(joining: JoiningNode, members: JoinMembers): string {
    const { nodes } = members;
    const inherited = findPredecessor(joining, members)?.name;
    if (inherited !== undefined && !this.isReserved(inherited, joining, nodes)) return inherited;
    for (let number = 1; ; number++) {
      const name = number === 1 ? joining.name : `${joining.name}-${number}`;
      if (!nodes.some((node) => node.name === name) && !this.isReserved(name, joining, nodes)) return name;
    }
  }

  /**
   * Returns whether another machine has reserved the name. A machine that retries an interrupted join gets
   * the same name again.
   */
  private isReserved(name: string, joining: JoiningNode, nodes: readonly NodeInfo[]): boolean {
    const reservation = this.reservations.get(name);
    if (reservation === undefined) return false;
    const { host, port } = reservation.joining;
    const hasRegistered = nodes.some((node) => node.name === name && node.nodeId > reservation.lastNodeId);
    return !hasRegistered && !hasAddress(joining, host, port);
  }
}

function checkChosenName(joining: JoiningNode, { nodes, isAlive }: JoinMembers): string {
  const { name } = joining;
  const conflicts = (node: NodeInfo): boolean =>
    node.name === name && isAlive(node.nodeId) && !hasAddress(joining, node.host, node.respPort);
  if (!nodes.some(conflicts)) return name;
  throw new PmError('ALREADY_EXISTS', `a running node is already named ${name}; choose a different --name`);
}

/** Finds the node that ran on the joining machine before it was reinstalled. */
function findPredecessor(joining: JoiningNode, members: JoinMembers): NodeInfo | undefined {
  const related = members.nodes.filter(({ name }) => isDerivedFrom(name, joining.name));
  // The joining node has checked that its ports are free, so any node at the same address is gone, even if PM
  // has not noticed yet.
  const atAddress = related.findLast(({ host, respPort }) => hasAddress(joining, host, respPort));
  if (atAddress !== undefined) return atAddress;
  // At a new address, only the host name identifies the machine. Numbered names indicate that several
  // machines share that host name.
  const isReplaced = ({ name, nodeId, host }: NodeInfo): boolean =>
    name === joining.name && !members.isAlive(nodeId) && host !== joining.host;
  return members.isLivenessKnown && joining.host && related.every(isReplaced) ? related.at(-1) : undefined;
}

/** Returns whether `name` is the host name, with or without an appended number. */
function isDerivedFrom(name: string, hostName: string): boolean {
  return name.startsWith(hostName) && /^(-\d+)?$/.test(name.slice(hostName.length));
}

/** Returns whether the joining node has this address. */
function hasAddress(joining: JoiningNode, host: string | undefined, port: number | undefined): boolean {
  return Boolean(joining.port) && joining.host === host && joining.port === port;
}
