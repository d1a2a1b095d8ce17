/** The services through which `talus restore --table` loads a table into a running cluster. */
import {
  type handleUnaryCall,
  type ServiceDefinition,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import type { NodeInfo, TableInfo, Topology } from '../../cluster/topology.js';
import { type AdminClientOptions, AdminError, PmClient } from '../admin/admin-client.js';
import type {
  LoadSlotRequest,
  LoadSlotResponse,
  ReadTopologyResponse,
  SpreadTableResponse,
} from '../generated/placement.js';
import { GrpcClient, grpcErrorMessage } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import { decodeTopology, encodeTable } from '../placement/topology-wire.js';
import { hostPort, type Security } from '../security/credentials.js';

export type { LoadSlotRequest, LoadSlotResponse };

/** Rejects only if the request is invalid. */
export type LoadHandler = (request: LoadSlotRequest) => Promise<LoadSlotResponse>;

/** The calls of both services. They reject with an error whose `code` is the name of a gRPC status. */
export interface RestoreApi {
  topology(): Promise<Topology>;
  begin(table: TableInfo, existing: TableInfo | undefined): Promise<void>;
  spread(table: TableInfo): Promise<boolean>;
  finish(tableId: number, restoreId: number): Promise<void>;
  load(node: NodeInfo, request: LoadSlotRequest): Promise<LoadSlotResponse>;
}

const PROTO = 'talus/placement/v1/restore.proto';
const LOAD_TIMEOUT_MS = 30_000;
/** A single element of a collection can be as large as a log entry, which the node limits. */
const LOAD_CHANNEL_OPTIONS = { 'grpc.max_send_message_length': -1, 'grpc.max_reconnect_backoff_ms': 2000 };

export function restoreService(): ServiceDefinition {
  return serviceDefinition(loadProto(PROTO), 'talus.placement.v1.RestoreService');
}

export function loadService(): ServiceDefinition {
  return serviceDefinition(loadProto(PROTO), 'talus.placement.v1.LoadService');
}

export function loadHandlers(security: Security, load: LoadHandler): UntypedServiceImplementation {
  const handleLoad: handleUnaryCall<LoadSlotRequest, LoadSlotResponse> = (
    { metadata, request },
    callback,
  ) => {
    if (!security.isAuthorized(metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    load(request).then(
      (response) => callback(null, response),
      (error: Error) => callback({ code: status.INVALID_ARGUMENT, details: error.message }),
    );
  };
  return { LoadSlot: handleLoad };
}

export class RestoreClient extends PmClient implements RestoreApi {
  private readonly nodeService = loadService();
  private readonly nodes = new Map<string, GrpcClient>();

  constructor(private readonly connection: AdminClientOptions) {
    super(restoreService(), connection);
  }

  async topology(): Promise<Topology> {
    return decodeTopology((await this.call<ReadTopologyResponse>('ReadTopology', {})).topology!);
  }

  async begin(table: TableInfo, existing: TableInfo | undefined): Promise<void> {
    await this.call('BeginRestore', {
      table: encodeTable(table),
      existing: existing && encodeTable(existing),
    });
  }

  async spread(table: TableInfo): Promise<boolean> {
    return (await this.call<SpreadTableResponse>('SpreadTable', { table: encodeTable(table) })).done;
  }

  async finish(tableId: number, restoreId: number): Promise<void> {
    await this.call('FinishRestore', { tableId, restoreId });
  }

  async load({ name, host, peerPort }: NodeInfo, request: LoadSlotRequest): Promise<LoadSlotResponse> {
    const { env, security } = this.connection;
    const address = hostPort(host, peerPort);
    const client = this.nodes.getOrInsertComputed(
      address,
      () => new GrpcClient(this.nodeService, address, security, LOAD_CHANNEL_OPTIONS),
    );
    try {
      return await client.unary('LoadSlot', request, env.wallMs() + LOAD_TIMEOUT_MS);
    } catch (error) {
      const { code = status.UNKNOWN } = error as { readonly code?: status };
      throw new AdminError(status[code], `${name} (${address}): ${grpcErrorMessage(error)}`);
    }
  }

  override close(): void {
    super.close();
    for (const client of this.nodes.values()) client.close();
  }
}
