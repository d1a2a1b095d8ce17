/**
 * The wire encoding of the node-level heartbeat, which a node sends to its peers on the control stream a few
 * times per second (`node/peers/node-heartbeat.ts`).
 */
import { messageCodec } from '../../cluster/peer-messages.js';
import { convert, list, optional, struct, u8, type ValueOf, varint } from '../../util/layout.js';

const BUSY_UNIT_MS = 100;
const toBusyUnits = (ms: number): number => Math.min(255, Math.ceil(ms / BUSY_UNIT_MS));

/** The current time of a slot that has a replica on the node (`node/peers/heartbeat-content.ts`). */
const SLOT_TIME = struct({ groupId: varint, timeMs: varint });

const HEARTBEAT = struct({
  /** The state of the node's disk. A larger value means less free space. */
  space: u8,
  /** Whether the node is about to shut down. */
  stopping: convert(optional(u8, 'trailing'), Number, (byte): boolean => byte === 1),
  /** Announces that the node will send nothing for this long. */
  busyMs: convert(optional(u8, 'trailing'), toBusyUnits, (units = 0) => units * BUSY_UNIT_MS),
  times: list(SLOT_TIME, 'untilEnd'),
});

export type SlotTime = ValueOf<typeof SLOT_TIME>;
export const [encodeHeartbeat, decodeHeartbeat] = messageCodec('heartbeat', HEARTBEAT);
