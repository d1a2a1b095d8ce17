/**
 * Fixtures for transport tests: real transports on loopback sockets, a record of their events, and a TCP
 * proxy that can go silent.
 *
 * Nothing here measures time. Tests wait for a condition, and rely on the timeout of node:test if it never
 * holds.
 */
import { performance } from 'node:perf_hooks';
import type { Boot } from '../../src/cluster/topology.js';
import { loadSecurity, type Security, type SecurityConfig } from '../../src/rpc/security/credentials.js';
import { type PeerServer, startPeerServer } from '../../src/rpc/services/peer-server.js';
import { GrpcTransport } from '../../src/rpc/transport/grpc-transport.js';
import type { TransportLimits } from '../../src/rpc/transport/limits.js';
import type { NodeId, PeerAddress, StreamKind } from '../../src/rpc/transport/transport.js';
import { type Env, silentLog, withJobs } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { until } from '../../testkit/wait.js';

let seeds = 0;

/** Returns an `Env` with the real clock and timers, and its own seeded random source. */
export function loopbackEnv(): Env {
  return withJobs({
    monotonicMs: () => performance.now(),
    cachedMonotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    after: (delayMs, run) => {
      const timer = setTimeout(run, delayMs);
      return { cancel: () => clearTimeout(timer) };
    },
    defer: (run) => void setImmediate(run),
    loopIterationMs: () => 0,
    random: seededRandom(++seeds),
    log: silentLog,
  });
}

export interface Received {
  readonly from: NodeId;
  readonly stream: StreamKind;
  readonly text: string;
}

export interface TestNode {
  readonly nodeId: NodeId;
  readonly transport: GrpcTransport;
  readonly server: PeerServer;
  readonly security: Security;
  readonly address: PeerAddress;
  /** All handler events in order, such as `up 2`, `down 2` and `2 sync hello`. */
  readonly events: string[];
  readonly received: Received[];
  /** An additional message handler, for example to send replies. */
  onMessage: (message: Received) => void;
  close(): Promise<void>;
}

export interface TestNodeOptions {
  readonly clusterId?: string;
  readonly port?: number;
  readonly security?: SecurityConfig;
  readonly limits?: Partial<TransportLimits>;
  readonly boot?: Boot;
  readonly outdated?: (reason: string) => void;
}

export async function startNode(nodeId: NodeId, options: TestNodeOptions = {}): Promise<TestNode> {
  const security = loadSecurity(options.security ?? {});
  const transport = new GrpcTransport({
    env: loopbackEnv(),
    identity: { clusterId: options.clusterId ?? 'test', nodeId, ...(options.boot && { boot: options.boot }) },
    security,
    ...(options.outdated && { onOutdated: options.outdated }),
    limits: { reconnectDelayMaxMs: 200, ...options.limits },
  });
  const server = await startPeerServer({ host: '127.0.0.1', port: options.port ?? 0, security, transport });
  const events: string[] = [];
  const received: Received[] = [];
  const node: TestNode = {
    nodeId,
    transport,
    server,
    security,
    address: { nodeId, host: '127.0.0.1', port: server.port },
    events,
    received,
    onMessage: () => {},
    close: async () => {
      await transport.close();
      await server.close();
    },
  };
  transport.handlers = {
    onUp: (peer) => events.push(`up ${peer}`),
    onDown: (peer) => events.push(`down ${peer}`),
    onMessage: (from, stream, message) => {
      const text = message.length > 64 ? `${message.length} bytes` : message.toString();
      events.push(`${from} ${stream} ${text}`);
      received.push({ from, stream, text });
      node.onMessage({ from, stream, text });
    },
  };
  return node;
}

/** Connects all nodes to each other, and waits until all connections are up. */
export async function joinAll(...nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) node.transport.setPeers(nodes.map(({ address }) => address));
  const others = nodes.length - 1;
  await until(() =>
    nodes.every(({ events }) => events.filter((event) => event.startsWith('up')).length === others),
  );
}

export function ups(node: TestNode): number {
  return node.events.filter((event) => event.startsWith('up')).length;
}

export function downs(node: TestNode): number {
  return node.events.filter((event) => event.startsWith('down')).length;
}

/** Returns the messages received on a stream, in order. */
export function textsOf(node: TestNode, stream: StreamKind): string[] {
  return node.received.filter((message) => message.stream === stream).map(({ text }) => text);
}
