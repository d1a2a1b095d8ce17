/**
 * A node's gRPC server on the peer port. It hosts the peer service and the health service (`grpc.health.v1`),
 * and optionally the topology, address, backup, load, consistency, storage and reflection services.
 *
 * Listening on an address other than loopback requires a cluster token or mutual TLS
 * (`rpc/security/credentials.ts`). The health service does not check the token.
 */

import { Server } from '@grpc/grpc-js';
import { HealthImplementation } from 'grpc-health-check';
import type { ReplicaRange } from '../../cluster/replica-range.js';
import type { Topology } from '../../cluster/topology.js';
import { listenGrpc } from '../grpc/grpc-listener.js';
import { loadProto } from '../grpc/proto.js';
import { addReflection } from '../grpc/reflection.js';
import type { Security } from '../security/credentials.js';
import type { PeerCall } from '../transport/accepted-peers.js';
import { peerMethods } from '../transport/frames.js';
import type { GrpcTransport } from '../transport/grpc-transport.js';
import { endpointOptions } from '../transport/limits.js';
import { type ExchangeHandler, serveAddresses } from './address-service.js';
import { type BackupHooks, backupHandlers, backupService } from './backup-service.js';
import { type ContinuePass, consistencyHandlers, consistencyService } from './consistency-service.js';
import { type LogReader, logHandlers, logService } from './log-service.js';
import { type LoadHandler, loadHandlers, loadService } from './restore-service.js';
import { type StorageMaintenance, storageHandlers, storageService } from './storage-service.js';
import { topologyHandlers, topologyService } from './topology-service.js';

export interface PeerServerOptions {
  readonly host: string;
  /** 0 selects any free port. */
  readonly port: number;
  readonly security: Security;
  readonly transport: GrpcTransport;
  /** Returns the node's copy of the topology, or undefined if it has none yet. */
  readonly topology?: () => Topology | undefined;
  readonly listRanges?: () => Promise<readonly ReplicaRange[]>;
  /** Called when the placement manager (PM) announces its address. */
  readonly followPm?: (address: string, epoch: number) => void;
  /**
   * Makes this node adopt a topology with a new metadata slot for the built-in PM. Used by `talus pm recover`
   * and `talus pm move`.
   */
  readonly beginManager?: ((topology: Topology) => Promise<void>) | undefined;
  readonly exchangeAddresses?: ExchangeHandler;
  readonly backups?: BackupHooks & { readonly reader: LogReader };
  /** Serves `talus restore --table`. */
  readonly load?: LoadHandler;
  /** Runs a consistency check on a slot that this node leads, for `talus verify`. */
  readonly continuePass?: ContinuePass;
  /** Serves `talus compact` and `talus table limit`. */
  readonly storage?: StorageMaintenance;
  /** Enables gRPC reflection, so that `grpcurl` can list the services. Off by default. */
  readonly reflection?: boolean;
}

export interface PeerServer {
  readonly port: number;
  /** Sets the status that the health service reports. It is initially SERVING. */
  setServing(serving: boolean): void;
  /**
   * Stops listening and closes all connections. The owner of the transport must close the transport first.
   */
  close(): Promise<void>;
}

const SERVICE_NAME = 'talus.peer.v1.PeerService';

/** Starts the server. Rejects with a one-line error that names the host and port if it cannot listen. */
export async function startPeerServer(options: PeerServerOptions): Promise<PeerServer> {
  const { host, port, security, transport } = options;
  const server = new Server(endpointOptions(transport.limits));
  server.addService(peerMethods, {
    Control: (call: PeerCall) => transport.accept('Control', call),
    BinlogSync: (call: PeerCall) => transport.accept('BinlogSync', call),
    Forward: (call: PeerCall) => transport.accept('Forward', call),
    Snapshot: (call: PeerCall) => transport.accept('Snapshot', call),
  });
  const { backups, topology, followPm, beginManager, listRanges } = options;
  if (backups !== undefined) {
    server.addService(backupService(), backupHandlers(security, backups));
    server.addService(logService(), logHandlers(security, backups.reader, backups));
  }
  if (options.load !== undefined) server.addService(loadService(), loadHandlers(security, options.load));
  if (options.continuePass !== undefined)
    server.addService(consistencyService(), consistencyHandlers(security, options.continuePass));
  if (options.storage !== undefined)
    server.addService(storageService(), storageHandlers(security, options.storage));
  if (topology !== undefined)
    server.addService(
      topologyService(),
      topologyHandlers(security, topology, followPm, beginManager, listRanges),
    );
  if (options.exchangeAddresses !== undefined) serveAddresses(server, security, options.exchangeAddresses);
  const health = new HealthImplementation({ '': 'SERVING', [SERVICE_NAME]: 'SERVING' });
  health.addToServer(server);
  if (options.reflection) addReflection(server, loadProto('talus/peer/v1/peer.proto'));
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
