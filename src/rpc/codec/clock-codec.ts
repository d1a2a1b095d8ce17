/**
 * The wire encoding of the messages with which nodes measure the offsets between their wall clocks
 * (`node/peers/cluster-clock.ts`). They travel on the control stream, which also carries heartbeats and
 * votes. They are sent once the cluster's feature level, the version of behavior that all of its nodes
 * support, is at least 7.
 *
 * Each message starts with `u8 0x50 | u8 kind`. A `probe` adds `u64 sentMs`, the sender's monotonic clock. A
 * `reply` echoes `u64 sentMs` and adds `u64 wallMs`. A `changed` message has no fields, and announces that
 * the sender's wall clock has jumped.
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';

const CLOCK_TAG = 0x50;
const KINDS = ['probe', 'reply', 'changed'] as const;

export type ClockMessage =
  | { readonly kind: 'probe'; readonly sentMs: number }
  | { readonly kind: 'reply'; readonly sentMs: number; readonly wallMs: number }
  | { readonly kind: 'changed' };

export function encodeClockMessage(message: ClockMessage): Buffer {
  const out = new ByteWriter(18).u8(CLOCK_TAG).u8(KINDS.indexOf(message.kind));
  if (message.kind !== 'changed') out.u64(Math.floor(message.sentMs));
  if (message.kind === 'reply') out.u64(Math.max(0, Math.floor(message.wallMs)));
  return out.finish();
}

export function decodeClockMessage(bytes: Buffer): ClockMessage {
  const input = new ByteReader(bytes.subarray(1));
  const kind = KINDS[input.u8()];
  if (kind === undefined) throw new FormatError('unknown kind of clock message');
  if (kind === 'changed') return { kind };
  const sentMs = input.u64();
  return kind === 'probe' ? { kind, sentMs } : { kind, sentMs, wallMs: input.u64() };
}
