/**
 * The table of messages between nodes. A message is identified by its stream (`rpc/transport/transport.ts`) and its
 * first byte, the *tag*. The compiler rejects a tag that a stream has twice, and a message that has no handler in
 * `node/node.ts`. A released tag must never be given another meaning.
 */
import { invariant } from '../util/assert.js';
import { ByteReader, ByteWriter, FormatError } from '../util/bytes.js';
import type { Layout } from '../util/layout.js';

export const PEER_MESSAGES = {
  // Tag 85 is retired.
  control: { 0: 'heartbeat', 1: 'raft', 80: 'clock', 87: 'usage', 91: 'scripts' },
  sync: { 1: 'raft' },
  ack: { 1: 'raft' },
  request: { 1: 'request', 80: 'pubsub', 86: 'consistency', 88: 'accesses' },
  reply: { 1: 'reply', 80: 'pubsub', 86: 'consistency' },
  snapshot: { 1: 'snapshot' },
  snapshotAck: { 1: 'snapshotAck' },
} as const;

export type StreamKind = keyof typeof PEER_MESSAGES;
type Values<T> = T extends unknown ? T[keyof T] : never;
export type PeerMessageName = Values<Values<typeof PEER_MESSAGES>>;

export function identifyMessage(stream: StreamKind, message: Buffer): PeerMessageName {
  const names: Partial<Record<number, PeerMessageName>> = PEER_MESSAGES[stream];
  const name = names[message[0]!];
  if (name === undefined) throw new FormatError(`unknown message tag ${message[0]} on the ${stream} stream`);
  return name;
}

export function tagOf(name: PeerMessageName): number {
  const entries = Object.values(PEER_MESSAGES).flatMap((names) => Object.entries(names));
  const [tag, other] = new Set(entries.filter((entry) => entry[1] === name).map((entry) => entry[0]));
  invariant(other === undefined, 'a peer message has two tags', { name });
  return Number(tag);
}

interface CodecOptions<T> {
  /** Whether further bytes are ignored, which lets a later release append fields. */
  readonly isExtensible?: boolean;
  /** The size of the first buffer. A larger message is copied as it grows. */
  readonly capacity?: (message: T) => number;
}

/** Returns the encoder and the decoder of a message that consists of its tag and `layout`. */
export function messageCodec<T>(name: PeerMessageName, layout: Layout<T>, options: CodecOptions<T> = {}) {
  const tag = tagOf(name);
  const { isExtensible, capacity } = options;
  const encode = (message: T): Buffer => {
    const out = new ByteWriter(capacity?.(message)).u8(tag);
    layout.write(out, message);
    return out.finish();
  };
  const decode = (bytes: Buffer): T => {
    if (bytes[0] !== tag)
      throw new FormatError(`unsupported ${name} protocol version ${bytes[0]}; expected ${tag}`);
    const input = new ByteReader(bytes, 1);
    const message = layout.read(input);
    if (!isExtensible) input.end();
    return message;
  };
  return [encode, decode] as const;
}
