/**
 * Disk pressure: tracks the free disk space of this node and its peers, and decides which client writes and
 * Raft messages are rejected when space runs out.
 *
 * The disk state of a group is the state that a majority of its voters reach, because a write must be stored
 * on a majority:
 *
 * - `DISK_OK`: clients are not affected. One low disk out of three only causes that node's leaderships to
 *   move away (`node/disk/disk-monitor.ts`).
 * - `DISK_LOW`: commands that need more space are rejected. Commands that free space still run, until only
 *   the reserved space is left.
 * - `DISK_CRITICAL` and `DISK_FULL`: all writes are rejected. Reads still work. So that no key stays locked, the
 *   transactions that have logged parts may use the reserved space to finish, on leaders and followers.
 *
 * A leader whose own disk is down to the reserved space rejects client writes regardless. A follower with a full
 * disk does not block its group: it stops accepting entries with client commands, as if it were lagging, and
 * the leader sends it none until it reports free space. Entries without client commands (a new leader's first
 * entry, membership changes and clock updates) may use the reserved space. Otherwise a group whose disks are
 * all full could not elect a leader to serve reads. A member whose disk is completely full handles only
 * messages that need no disk write, which keeps the number of waiting messages bounded.
 */

import { desiredNodeIds } from '../../cluster/group-members.js';
import type { GroupInfo } from '../../cluster/topology.js';
import { mayNeedSpace } from '../../commands/core/state-machine.js';
import type { Entry, Message } from '../../raft/message.js';
import { quorumValue } from '../../raft/quorum.js';
import type { RaftStatus } from '../../raft/ready.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { checksOwnSpace } from '../../slot/model/call-flags.js';
import { decodeEntry, ENTRY_HEADER_BYTES_MAX } from '../../slot/model/log-entry.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import { DISK_CRITICAL, DISK_FULL, DISK_LOW, DISK_OK, type DiskState } from '../../storage/disk-space.js';
import { FormatError } from '../../util/bytes.js';

/**
 * The messages that a follower accepts while its disk is full. They either need no reply, or need nothing
 * persisted before the reply.
 */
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

/** A larger entry is not decoded to find out whether it only resolves parts. */
const RESOLUTION_ENTRY_BYTES_MAX = 16 * 1024;

export class DiskPressure {
  localSpace: DiskState = DISK_OK;
  nodeId: NodeId = 0;
  /** The disk state of each peer that has reported low space. A higher value means less free space. */
  private readonly peers = new Map<NodeId, number>();

  onPeerReport(peer: NodeId, space: number): void {
    if (space === DISK_OK) this.peers.delete(peer);
    else this.peers.set(peer, space);
  }

  removePeer(peer: NodeId): void {
    this.peers.delete(peer);
  }

  /** Returns a node's disk state, which is `DISK_OK` unless the node has reported otherwise. */
  spaceOf(nodeId: NodeId): number {
    return nodeId === this.nodeId ? this.localSpace : (this.peers.get(nodeId) ?? DISK_OK);
  }

  get areAllOk(): boolean {
    return this.localSpace === DISK_OK && this.peers.size === 0;
  }

  /** Returns whether a group, which need not be on this node, lacks a majority with enough space. */
  isLow(group: GroupInfo): boolean {
    const nodeIds = desiredNodeIds(group);
    return 2 * nodeIds.filter((nodeId) => this.spaceOf(nodeId) >= DISK_LOW).length >= nodeIds.length;
  }

  /**
   * Returns whether this leader must reject the write. This runs for every write, so `leader.status` is read
   * only while some disk is low.
   */
  rejects(leader: { readonly status: Pick<RaftStatus, 'configuration'> }, body: RequestBody): boolean {
    if (this.areAllOk) return false;
    const space = -quorumValue(leader.status.configuration, (member) => -this.spaceOf(nodeIdOf(member)));
    if (resolvesPart(body)) return this.localSpace === DISK_FULL || space === DISK_FULL;
    if (this.localSpace >= DISK_CRITICAL) return true;
    if (space < DISK_LOW) return false;
    if (space >= DISK_CRITICAL) return true;
    if (body.kind !== 'step') return !checksOwnSpace(body) && body.commands.some(mayNeedSpace);
    const { command } = body;
    // A transaction is checked before it runs (`node/txn/space-check.ts`), and must then be able to finish.
    return command.kind === 'load' && command.step === 'put';
  }

  /**
   * Returns whether this node has enough disk space to accept the Raft message. The sender retransmits a
   * dropped message.
   */
  acceptsMessage(message: Message, role: RaftStatus['role']): boolean {
    if (this.localSpace < DISK_CRITICAL || role === 'leader') return true;
    if (this.localSpace === DISK_FULL) return ACCEPTED_WHEN_FULL.has(message.kind);
    return message.kind !== 'append' || message.entries.every(needsLittleSpace);
  }

  /** Returns whether the message must not be sent because its receiver has no space for the entries. */
  shouldWithhold(message: Message): boolean {
    if (this.peers.size === 0 || message.kind !== 'append') return false;
    return this.spaceOf(nodeIdOf(message.to)) >= DISK_CRITICAL && !message.entries.every(needsLittleSpace);
  }
}

/** True for every entry without client commands, and for one that takes only a few bytes or only resolves parts. */
function needsLittleSpace({ kind, data }: Entry): boolean {
  if (kind !== 'command' || data.length <= ENTRY_HEADER_BYTES_MAX) return true;
  try {
    return data.length <= RESOLUTION_ENTRY_BYTES_MAX && decodeEntry(data).bodies.every(resolvesPart);
  } catch (error) {
    // Applying the entry reports this.
    if (error instanceof FormatError) return false;
    throw error;
  }
}

function resolvesPart(body: RequestBody): boolean {
  return body.kind === 'step' && (body.command.kind === 'resolve' || body.command.kind === 'inquire');
}
