/**
 * The wire encoding of the node-level heartbeat, which a node sends to its peers on the control stream a few
 * times per second (`node/peers/node-heartbeat.ts`).
 *
 * A heartbeat is `u8 0 | u8 space | u8 stopping | u8 busy`, followed by pairs of `varint groupId | varint
 * timeMs` until the end.
 * - `space` is the state of the node's disk. A larger value means less free space.
 * - `stopping` is 1 if the node is about to shut down. It defaults to 0 if absent.
 * - `busy` announces that the node will send nothing for this many tenths of a second. It defaults to 0 if
 *   absent.
 * - The pairs are the current times of slots that have a replica on the node
 *   (`node/peers/heartbeat-content.ts`).
 */
import { tagOf } from '../../cluster/peer-messages.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';

const HEARTBEAT_TAG = tagOf('heartbeat');

/**
 * The current time of one slot (a shard), which is identified by its Raft group. Each slot has its own clock
 * for key expiry, and its replicas exchange that time so that they agree on it after a leader change.
 */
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

export function decodeHeartbeat(message: Buffer): HeartbeatFrame {
  const space = message[1];
  if (space === undefined) throw new FormatError('heartbeat is missing the disk space field');
  const input = new ByteReader(message.subarray(HEADER_BYTES));
  const times: SlotTime[] = [];
  while (input.remaining > 0) times.push({ groupId: input.varint(), timeMs: input.varint() });
  return { space, stopping: message[2] === 1, busyMs: (message[3] ?? 0) * BUSY_UNIT_MS, times };
}
