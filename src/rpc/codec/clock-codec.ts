/**
 * The messages with which nodes compare their wall clocks (node/peers/cluster-clock.ts), as bytes on the control lane.
 *
 *   u8 0x50 | u8 kind | probe: u64 sentMs | reply: u64 sentMs, u64 wallMs
 *
 * `sentMs` is the monotonic clock of the node that sent the probe, and the reply echoes it. `changed` announces that the sender's wall clock has
 * jumped. These messages are sent from feature level 7 on.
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

/** Returns undefined for the other messages of the control lane. */
export function decodeClockMessage(bytes: Buffer): ClockMessage | undefined {
  if (bytes[0] !== CLOCK_TAG) return undefined;
  const input = new ByteReader(bytes.subarray(1));
  const kind = KINDS[input.u8()];
  if (kind === undefined) throw new FormatError('unknown kind of clock message');
  if (kind === 'changed') return { kind };
  const sentMs = input.u64();
  return kind === 'probe' ? { kind, sentMs } : { kind, sentMs, wallMs: input.u64() };
}
