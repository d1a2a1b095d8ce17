/**
 * The node's one gRPC server: the peer service, the node's copy of the topology, health (`grpc.health.v1`), and on request reflection.
 *
 * Listening beyond loopback needs a token or mutual TLS (rpc/security/credentials.ts). Health answers anyone who reaches the port.
 */
import { Server } from '@grpc/grpc-js';
import { ReflectionService } from '@grpc/reflection';
import { HealthImplementation } from 'grpc-health-check';
import type { Topology } from '../../cluster/topology.js';
import { listenGrpc } from '../grpc/grpc-listener.js';
import { loadProto } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';
import type { PeerCall } from '../transport/accepted-peers.js';
import { peerMethods } from '../transport/frames.js';
import type { GrpcTransport } from '../transport/grpc-transport.js';
import { endpointOptions } from '../transport/limits.js';
import { type ExchangeHandler, serveAddresses } from './address-service.js';
import { backupHandlers, backupService, type SlotReader } from './backup-service.js';
import { type ContinuePass, consistencyHandlers, consistencyService } from './consistency-service.js';
import { topologyHandlers, topologyService } from './topology-service.js';

export interface PeerServerOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly security: Security;
  readonly transport: GrpcTransport;
  /** The node's copy of the topology; undefined while it has none. */
  readonly topology?: () => Topology | undefined;
  /** Called when PM sends its address. */
  readonly followPm?: (address: string, epoch: number) => void;
  /** Makes this node adopt a topology with a new manager's slot, for `talus pm recover` and `talus pm move`. */
  readonly beginManager?: ((topology: Topology) => Promise<void>) | undefined;
  readonly exchangeAddresses?: ExchangeHandler;
  /** Reads slots for backups. */
  readonly slots?: SlotReader;
  /** Compares the replicas of a slot that this node leads, for `talus verify`. */
  readonly continuePass?: ContinuePass;
  /** Lets `grpcurl` list the services. Off unless set. */
  readonly reflection?: boolean;
}

export interface PeerServer {
  readonly port: number;
  /** What health answers; SERVING from the start. */
  setServing(serving: boolean): void;
  /** Stops listening and ends every connection. The transport is closed by its owner, before. */
  close(): Promise<void>;
}

const SERVICE_NAME = 'talus.peer.v1.PeerService';

/** Rejects with an Error of one line that names host and port when it can't listen there. */
export async function startPeerServer(options: PeerServerOptions): Promise<PeerServer> {
  const { host, port, security, transport } = options;
  const server = new Server(endpointOptions(transport.limits));
  server.addService(peerMethods, {
    Control: (call: PeerCall) => transport.accept('Control', call),
    BinlogSync: (call: PeerCall) => transport.accept('BinlogSync', call),
    Forward: (call: PeerCall) => transport.accept('Forward', call),
    Snapshot: (call: PeerCall) => transport.accept('Snapshot', call),
  });
  const { slots, topology, followPm, beginManager } = options;
  if (slots !== undefined) server.addService(backupService(), backupHandlers(security, slots));
  if (options.continuePass !== undefined)
    server.addService(consistencyService(), consistencyHandlers(security, options.continuePass));
  if (topology !== undefined)
    server.addService(topologyService(), topologyHandlers(security, topology, followPm, beginManager));
  if (options.exchangeAddresses !== undefined) serveAddresses(server, security, options.exchangeAddresses);
  const health = new HealthImplementation({ '': 'SERVING', [SERVICE_NAME]: 'SERVING' });
  health.addToServer(server);
  if (options.reflection) new ReflectionService(loadProto('talus/peer/v1/peer.proto')).addToServer(server);
  const { windowBytes } = transport.limits;
  const listener = await listenGrpc(server, { host, port, security, portName: 'the peer port', windowBytes });
  return {
    port: listener.port,
    setServing: (serving) => {
      for (const name of ['', SERVICE_NAME]) health.setStatus(name, serving ? 'SERVING' : 'NOT_SERVING');
    },
    close: () => listener.close(),
  };
}
