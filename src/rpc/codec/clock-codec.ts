/**
 * The wire encoding of the messages with which nodes measure the offsets between their wall clocks
 * (`node/peers/cluster-clock.ts`). They travel on the control stream, which also carries heartbeats and
 * votes. They are sent once the cluster's feature level, the version of behavior that all of its nodes
 * support, is at least 7.
 */
import { messageCodec } from '../../cluster/peer-messages.js';
import { convert, struct, u64, union, type ValueOf } from '../../util/layout.js';

const time = convert(u64, (ms: number) => Math.max(0, Math.floor(ms)), Number);

const MESSAGE = union({
  /** `sentMs` is the sender's monotonic clock, which the reply echoes. */
  probe: struct({ sentMs: time }),
  reply: struct({ sentMs: time, wallMs: time }),
  /** The sender's wall clock has jumped. */
  changed: struct({}),
});

export type ClockMessage = ValueOf<typeof MESSAGE>;
export const [encodeClockMessage, decodeClockMessage] = messageCodec('clock', MESSAGE, {
  isExtensible: true,
});
