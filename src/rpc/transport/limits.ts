/**
 * Size limits and timeouts of the peer transport. The defaults suit a cluster within one data center or
 * region.
 */
import type { ChannelOptions } from '@grpc/grpc-js';
import type { StreamKind } from './transport.js';

export interface TransportLimits {
  /**
   * Frames from one event loop iteration are batched into a gRPC message of up to this size. A larger frame
   * is sent alone.
   */
  readonly messageBytesMax: number;
  /**
   * Maximum size of a received gRPC message. It must fit a batch of entries plus one entry with the largest
   * possible value.
   */
  readonly receiveBytesMax: number;
  /** Maximum size of the send queue for each kind of stream. An empty queue always accepts one frame. */
  readonly unsentBytesMax: Readonly<Record<StreamKind, number>>;
  /**
   * The part of the `reply` stream's limit that large replies may use. The remainder is reserved for small
   * replies.
   */
  readonly replyBulkBytesMax: number;
  /**
   * The HTTP/2 flow control window of a stream. The default of 64 KiB limits throughput even at a latency of
   * 1 ms.
   */
  readonly windowBytes: number;
  /** A connection attempt is abandoned after this long. */
  readonly connectTimeoutMs: number;
  readonly reconnectDelayMinMs: number;
  readonly reconnectDelayMaxMs: number;
  /** Interval between keepalive pings on an idle connection. */
  readonly keepaliveMs: number;
  /** A connection is considered dead if a ping is not acknowledged within this time. */
  readonly keepaliveTimeoutMs: number;
  /** Maximum number of peers with an incoming connection. Additional peers are rejected. */
  readonly incomingPeersMax: number;
}

const MEBIBYTE = 1024 * 1024;

export const defaultLimits: TransportLimits = {
  messageBytesMax: 256 * 1024,
  receiveBytesMax: 80 * MEBIBYTE,
  unsentBytesMax: {
    control: 8 * MEBIBYTE,
    sync: 96 * MEBIBYTE,
    ack: 8 * MEBIBYTE,
    request: 96 * MEBIBYTE,
    reply: 96 * MEBIBYTE,
    snapshot: 8 * MEBIBYTE,
    snapshotAck: MEBIBYTE,
  },
  replyBulkBytesMax: 84 * MEBIBYTE,
  windowBytes: 4 * MEBIBYTE,
  connectTimeoutMs: 2000,
  reconnectDelayMinMs: 50,
  reconnectDelayMaxMs: 1000,
  keepaliveMs: 2000,
  keepaliveTimeoutMs: 4000,
  incomingPeersMax: 1024,
};

/** Returns the grpc-js options that apply to both ends of a connection. */
export function endpointOptions(limits: TransportLimits): ChannelOptions {
  return {
    'grpc.max_send_message_length': -1,
    'grpc.max_receive_message_length': limits.receiveBytesMax,
    'grpc.keepalive_time_ms': limits.keepaliveMs,
    'grpc.keepalive_timeout_ms': limits.keepaliveTimeoutMs,
    'grpc-node.flow_control_window': limits.windowBytes,
    // Channelz is not used, and its counters add a cost to every message.
    'grpc.enable_channelz': 0,
  };
}

export function channelOptions(limits: TransportLimits): ChannelOptions {
  return {
    ...endpointOptions(limits),
    // Two channels to one address would otherwise share one TCP connection.
    'grpc.use_local_subchannel_pool': 1,
    // A message that may have been sent must never be sent again.
    'grpc.enable_retries': 0,
    // Otherwise grpc-js buffers a megabyte for retries that never happen, and reports a message as written
    // before it is.
    'grpc.per_rpc_retry_buffer_size': 0,
    'grpc.enable_http_proxy': 0,
    'grpc.service_config_disable_resolution': 1,
  };
}
