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
import { mayNeedSpace } from '../../commands/core/state-machine.js';
import type { Entry, Message } from '../../raft/message.js';
import { quorumValue } from '../../raft/quorum.js';
import type { RaftStatus } from '../../raft/ready.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { ENTRY_HEADER_BYTES_MAX } from '../../slot/model/log-entry.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import { DISK_CRITICAL, DISK_FULL, DISK_LOW, DISK_OK, type DiskState } from '../../storage/disk-space.js';

/** Messages that a follower takes while its disk is full: they need nothing saved before the answer, or no answer. */
const ACCEPTED_WHEN_FULL: ReadonlySet<Message['kind']> = new Set([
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
  localSpace: DiskState = DISK_OK;
  nodeId: NodeId = 0;
  /** The levels of peers that have reported a shortage. A higher level means less free space. */
  private readonly peers = new Map<NodeId, number>();

  onPeerReport(peer: NodeId, space: number): void {
    if (space === DISK_OK) this.peers.delete(peer);
    else this.peers.set(peer, space);
  }

  removePeer(peer: NodeId): void {
    this.peers.delete(peer);
  }

  /** The node's space; AMPLE unless it has reported less. */
  spaceOf(nodeId: NodeId): number {
    return nodeId === this.nodeId ? this.localSpace : (this.peers.get(nodeId) ?? DISK_OK);
  }

  /** Whether this leader must refuse the write. It is called for each write, so `leader.status` is read only while some disk is low. */
  rejects(leader: { readonly status: Pick<RaftStatus, 'configuration'> }, body: RequestBody): boolean {
    if (this.localSpace === DISK_OK && this.peers.size === 0) return false;
    if (this.localSpace >= DISK_CRITICAL) return true;
    const space = -quorumValue(leader.status.configuration, (member) => -this.spaceOf(nodeIdOf(member)));
    if (space < DISK_LOW) return false;
    if (space >= DISK_CRITICAL) return true;
    // Only a unit's `lock` step is refused: its later steps must get through.
    return body.kind === 'step' ? body.command.kind === 'lock' : body.commands.some(mayNeedSpace);
  }

  /** Whether this node can afford to take the message. A message that is not taken is sent again. */
  acceptsMessage(message: Message, role: RaftStatus['role']): boolean {
    if (this.localSpace < DISK_CRITICAL || role === 'leader') return true;
    if (this.localSpace === DISK_FULL) return ACCEPTED_WHEN_FULL.has(message.kind);
    return message.kind !== 'append' || message.entries.every(hasNoClientCommands);
  }

  /** Whether the message must not be sent: its receiver takes no entries. */
  shouldWithhold(message: Message): boolean {
    if (this.peers.size === 0 || message.kind !== 'append') return false;
    return this.spaceOf(nodeIdOf(message.to)) >= DISK_CRITICAL && !message.entries.every(hasNoClientCommands);
  }
}

/** Whether the entry has no command of a client. */
function hasNoClientCommands({ kind, data }: Entry): boolean {
  return kind !== 'command' || data.length <= ENTRY_HEADER_BYTES_MAX;
}
