/**
 * Free disk space of a group's members, and its effects on clients and on messages between members.
 *
 *   group's space      effect on clients
 *   AMPLE              none. One low disk of three has no effect on clients: its leaderships move away (node/disk/disk-monitor.ts)
 *   LOW                a majority is low: commands that take more space are refused, commands that free some run, down to the reserve
 *   RESERVED, STARVED  no write is taken; reads go on
 *
 * A group's space is what a majority of its voters have, as a write must be on their disks. A leader that is in its own reserve takes no write in any
 * case. A follower with a full disk doesn't stop its group: it takes no more entries of clients, as if it lagged, and the leader sends it none
 * until it reports space. Entries without clients' commands (a new leader's first, members, the clock) may use the reserve: else a group whose
 * members are all full could elect no leader to read from. A starved member answers only messages that need no disk, so the number of waiting ones is
 * bounded.
 */
import { takesRoom } from '../../commands/core/state-machine.js';
import type { Entry, Message } from '../../raft/message.js';
import { quorumValue } from '../../raft/quorum.js';
import type { RaftStatus } from '../../raft/ready.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { ENTRY_HEAD_BYTES_MAX } from '../../slot/model/log-entry.js';
import { nodeOf } from '../../slot/model/replica-descriptor.js';
import type { Group } from '../../slot/model/request-body.js';
import { AMPLE, LOW, RESERVED, type Space, STARVED } from '../../storage/disk-space.js';

/** Messages that a follower takes while its disk is full: they need nothing saved before the answer, or no answer. */
const TAKEN_WHILE_STARVED: ReadonlySet<Message['kind']> = new Set([
  'appendReply',
  'heartbeat',
  'heartbeatReply',
  'preVoteReply',
  'readIndex',
  'readIndexReply',
  'voteReply',
  'wake',
]);

export class DiskPressure {
  own: Space = AMPLE;
  nodeId: NodeId = 0;
  /** The levels of peers that have reported a shortage. A higher level means less free space. */
  private readonly peers = new Map<NodeId, number>();

  heard(peer: NodeId, space: number): void {
    if (space === AMPLE) this.peers.delete(peer);
    else this.peers.set(peer, space);
  }

  forget(peer: NodeId): void {
    this.peers.delete(peer);
  }

  /** The node's space; AMPLE unless it has reported less. */
  of(nodeId: NodeId): number {
    return nodeId === this.nodeId ? this.own : (this.peers.get(nodeId) ?? AMPLE);
  }

  /** Whether this leader must refuse the write. It is called for each write, so `leader.status` is read only while some disk is low. */
  refuses(leader: { readonly status: Pick<RaftStatus, 'configuration'> }, group: Group): boolean {
    if (this.own === AMPLE && this.peers.size === 0) return false;
    if (this.own >= RESERVED) return true;
    const space = -quorumValue(leader.status.configuration, (member) => -this.of(nodeOf(member)));
    if (space < LOW) return false;
    if (space >= RESERVED) return true;
    // Only a unit's `lock` step is refused: its later steps must get through.
    return group.kind === 'step' ? group.step.kind === 'lock' : group.commands.some(takesRoom);
  }

  /** Whether this node can afford to take the message. A message that is not taken is sent again. */
  takes(message: Message, role: RaftStatus['role']): boolean {
    if (this.own < RESERVED || role === 'leader') return true;
    if (this.own === STARVED) return TAKEN_WHILE_STARVED.has(message.kind);
    return message.kind !== 'append' || message.entries.every(isSmall);
  }

  /** Whether the message must not be sent: its receiver takes no entries. */
  holdsBack(message: Message): boolean {
    if (this.peers.size === 0 || message.kind !== 'append') return false;
    return this.of(nodeOf(message.to)) >= RESERVED && !message.entries.every(isSmall);
  }
}

/** Whether the entry has no command of a client. */
function isSmall({ kind, data }: Entry): boolean {
  return kind !== 'command' || data.length <= ENTRY_HEAD_BYTES_MAX;
}
