/**
 * The heartbeat that a node sends to its peers a few times a second (node/peers/node-heartbeat.ts), as bytes on the control lane.
 *
 *   u8 0 | u8 space | u8 stopping | u8 busy | until the end: varint groupId, varint timeMs
 *
 *   space: how much room its disk has, larger is worse. stopping: 1 when the node is about to; missing: 0.
 *   busy: the node will send nothing for this many tenths of a second; missing: 0. Then the time in slots of which the node has a replica
 *   (node/peers/heartbeat-content.ts).
 *
 * Raft's messages on the same lane begin with their version, which is never 0 (raft-codec.ts).
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';

const HEARTBEAT_TAG = 0;

export interface SlotTime {
  readonly groupId: number;
  readonly timeMs: number;
}

export interface HeartbeatFrame {
  readonly space: number;
  readonly stopping: boolean;
  readonly busyMs: number;
  readonly times: readonly SlotTime[];
}

const BUSY_UNIT_MS = 100;
const HEADER_BYTES = 4;

export function encodeHeartbeat({ space, stopping, busyMs, times }: HeartbeatFrame): Buffer {
  const out = new ByteWriter();
  const busy = Math.min(255, Math.ceil(busyMs / BUSY_UNIT_MS));
  out.u8(HEARTBEAT_TAG).u8(space).u8(Number(stopping)).u8(busy);
  for (const { groupId, timeMs } of times) out.varint(groupId).varint(timeMs);
  return out.finish();
}

/** Undefined when the message is no heartbeat. */
export function decodeHeartbeat(message: Buffer): HeartbeatFrame | undefined {
  if (message[0] !== HEARTBEAT_TAG) return undefined;
  const space = message[1];
  if (space === undefined) throw new FormatError('heartbeat is missing the disk space field');
  const input = new ByteReader(message.subarray(HEADER_BYTES));
  const times: SlotTime[] = [];
  while (input.remaining > 0) times.push({ groupId: input.varint(), timeMs: input.varint() });
  return { space, stopping: message[2] === 1, busyMs: (message[3] ?? 0) * BUSY_UNIT_MS, times };
}
