/**
 * A gRPC client for the admin API of the placement manager (PM), used by the CLI and by tests. It accepts
 * several PM addresses, and skips those that it cannot connect to. A call that may have reached a PM is never
 * retried automatically.
 */

import { status as grpcStatus, type ServiceDefinition } from '@grpc/grpc-js';
import type { Env } from '../../runtime/env.js';
import { pushAll } from '../../util/lists.js';
import { GrpcClient, grpcErrorMessage } from '../grpc/grpc-client.js';
import type { Security } from '../security/credentials.js';
import {
  type AdminActivity,
  type AdminCluster,
  type AdminNode,
  type AdminOperation,
  type AdminSlot,
  type AdminTable,
  adminService,
  type ChangedNode,
  type CompactResponse,
  type CreateTableRequest,
  type ListSlotsResponse,
  type MeasureTableResponse,
  type MergeSlotRequest,
  type MoveSlotRequest,
  type RebalanceResponse,
  type RecoverSlotRequest,
  type RecoverSlotResponse,
  type ReplaceNodeRequest,
  type ReplaceNodeResponse,
  type SetTableLimitRequest,
  type SetTablePasswordRequest,
  type SetTableSlotsRequest,
  type SplitSlotRequest,
  type TransferLeaderRequest,
  type TransferLeaderResponse,
  type UpdateTableRequest,
} from './admin-wire.js';
import type { VerifyResponse } from './verify-wire.js';

export interface AdminClientOptions {
  /** The `host:port` of each PM. */
  readonly addresses: readonly string[];
  readonly security: Security;
  readonly env: Env;
  readonly timeoutMs?: number;
}

/** A failed admin call. `code` is the name of a gRPC status. */
export class AdminError extends Error {
  override readonly name = 'AdminError';

  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

/** Number of slots per page. Each slot takes about 200 bytes. */
const PAGE_SLOTS = 2000;

const CONNECT_FAILURE =
  /ECONNREFUSED|No connection established|Name resolution failed|EHOSTUNREACH|ENETUNREACH/;

/** Base class for clients of a PM service. Sends each call to the first PM that accepts a connection. */
export class PmClient {
  private readonly clients: readonly GrpcClient[];

  constructor(
    service: ServiceDefinition,
    private readonly options: AdminClientOptions,
  ) {
    this.clients = options.addresses.map((address) => new GrpcClient(service, address, options.security));
  }

  close(): void {
    for (const client of this.clients) client.close();
  }

  protected call<Response>(method: string, request: object): Promise<Response> {
    const { env, timeoutMs = 10_000 } = this.options;
    return this.callFirstReachable((client) => client.unary(method, request, env.wallMs() + timeoutMs));
  }

  /** Calls a server-streaming method, without a deadline. */
  protected async *stream<Response>(method: string, request: object): AsyncGenerator<Response> {
    const { responses, first } = await this.callFirstReachable(async (client) => {
      const responses = client.stream<Response>(method, request)[Symbol.asyncIterator]();
      return { responses, first: await responses.next() };
    });
    try {
      for (let next = first; !next.done; next = await responses.next()) yield next.value;
    } catch (error) {
      throw toAdminError(error);
    } finally {
      await responses.return?.();
    }
  }

  private async callFirstReachable<Result>(call: (client: GrpcClient) => Promise<Result>): Promise<Result> {
    const { addresses } = this.options;
    let lastError: AdminError | undefined;
    for (const [index, client] of this.clients.entries()) {
      try {
        return await call(client);
      } catch (error) {
        if (!isConnectFailure(error)) throw toAdminError(error);
        const tlsHint = tlsMismatchHint(grpcErrorMessage(error));
        const triedAddresses = addresses.slice(0, index + 1).join(', ');
        lastError = new AdminError(
          'UNAVAILABLE',
          tlsHint === undefined
            ? `cannot reach a PM at ${triedAddresses}`
            : `the PM at ${addresses[index]} ${tlsHint}`,
        );
      }
    }
    throw lastError ?? new AdminError('INVALID_ARGUMENT', 'no PM address given');
  }
}

export class AdminClient extends PmClient {
  constructor(options: AdminClientOptions) {
    super(adminService(), options);
  }

  /** Returns the cluster with all of its slots. The slots of large tables are fetched in pages. */
  async getCluster(): Promise<AdminCluster> {
    const cluster = await this.call<AdminCluster>('GetCluster', { slotsMax: PAGE_SLOTS });
    const tables: AdminTable[] = [];
    for (const table of cluster.tables) {
      const isComplete = table.slotList.length === table.slots;
      tables.push(isComplete ? table : { ...table, slotList: await this.listSlots(table.name) });
    }
    return { ...cluster, tables };
  }

  async listNodes(): Promise<readonly AdminNode[]> {
    return (await this.call<{ nodes: readonly AdminNode[] }>('ListNodes', {})).nodes;
  }

  async listTables(): Promise<readonly AdminTable[]> {
    return (await this.call<{ tables: readonly AdminTable[] }>('ListTables', {})).tables;
  }

  async createTable(request: Partial<CreateTableRequest> & { readonly name: string }): Promise<AdminTable> {
    return (await this.call<{ table: AdminTable }>('CreateTable', request)).table;
  }

  async updateTable(request: UpdateTableRequest): Promise<AdminTable> {
    return (await this.call<{ table: AdminTable }>('UpdateTable', request)).table;
  }

  async setTableLimit(request: SetTableLimitRequest): Promise<AdminTable> {
    return (await this.call<{ table: AdminTable }>('SetTableLimit', request)).table;
  }

  measureTable(name: string): Promise<MeasureTableResponse> {
    return this.call('MeasureTable', { name });
  }

  async setTablePassword(request: SetTablePasswordRequest): Promise<AdminTable> {
    return (await this.call<{ table: AdminTable }>('SetTablePassword', request)).table;
  }

  async shareDefaultPassword(enabled: boolean): Promise<AdminTable> {
    return (await this.call<{ table: AdminTable }>('ShareDefaultPassword', { enabled })).table;
  }

  async dropUser(name: string): Promise<void> {
    await this.call('DropUser', { name });
  }

  async dropTable(name: string): Promise<void> {
    await this.call('DropTable', { name });
  }

  async listSlots(table: string): Promise<readonly AdminSlot[]> {
    const slots: AdminSlot[] = [];
    for (let pageToken = ''; ;) {
      const request = { table, pageSize: PAGE_SLOTS, pageToken };
      const page = await this.call<ListSlotsResponse>('ListSlots', request);
      pushAll(slots, page.slots);
      if (!page.nextPageToken) return slots;
      pageToken = page.nextPageToken;
    }
  }

  replaceNode(request: ReplaceNodeRequest): Promise<ReplaceNodeResponse> {
    return this.call('ReplaceNode', request);
  }

  removeNode(node: string): Promise<ChangedNode> {
    return this.call('RemoveNode', { node });
  }

  async drainNode(node: string): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('DrainNode', { node })).operation;
  }

  async drainMachine(machine: string): Promise<readonly AdminOperation[]> {
    return (await this.call<{ operations: AdminOperation[] }>('DrainMachine', { machine })).operations;
  }

  activateNode(node: string): Promise<ChangedNode> {
    return this.call('ActivateNode', { node });
  }

  async moveSlot(request: MoveSlotRequest): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('MoveSlot', request)).operation;
  }

  async splitSlot(request: SplitSlotRequest): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('SplitSlot', request)).operation;
  }

  async mergeSlot(request: MergeSlotRequest): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('MergeSlot', request)).operation;
  }

  async setTableSlots(request: SetTableSlotsRequest): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('SetTableSlots', request)).operation;
  }

  rebalance(request: { readonly dryRun: boolean }): Promise<RebalanceResponse> {
    return this.call('Rebalance', request);
  }

  async listOperations(): Promise<readonly AdminOperation[]> {
    return (await this.call<{ operations: readonly AdminOperation[] }>('ListOperations', {})).operations;
  }

  async cancelOperation(id: number): Promise<AdminOperation> {
    return (await this.call<{ operation: AdminOperation }>('CancelOperation', { id })).operation;
  }

  recoverSlot(request: RecoverSlotRequest): Promise<RecoverSlotResponse> {
    return this.call('RecoverSlot', request);
  }

  /** Runs a consistency check on the replicas of a table, or of all tables if `table` is empty. */
  verify(table: string): AsyncIterable<VerifyResponse> {
    return this.stream('Verify', { table });
  }

  /** Frees the disk space of deleted data on a node, or on all nodes in turn if `node` is empty. */
  compact(node: string): AsyncIterable<CompactResponse> {
    return this.stream('Compact', { node });
  }

  getActivity(rowsMax = 0): Promise<AdminActivity> {
    return this.call('GetActivity', { rowsMax });
  }

  transferLeader(request: TransferLeaderRequest): Promise<TransferLeaderResponse> {
    return this.call('TransferLeader', request);
  }
}

/** Returns true if the call was never sent, and therefore had no effect. */
function isConnectFailure(error: unknown): boolean {
  const isUnavailable = error instanceof Error && 'code' in error && error.code === grpcStatus.UNAVAILABLE;
  return isUnavailable && CONNECT_FAILURE.test(grpcErrorMessage(error));
}

/**
 * Returns advice for a connection failure that looks like a TLS mismatch, or undefined for other failures.
 */
function tlsMismatchHint(failure: string): string | undefined {
  const tlsFlags = '--tls-cert-file, --tls-key-file and --tls-ca-file';
  if (/wrong version number/.test(failure)) return `does not use TLS; omit ${tlsFlags}`;
  if (/certificate|altnames/i.test(failure))
    return `could not be reached because certificate verification failed; check ${tlsFlags}`;
  // These failures mean that the connection closed before anything was received.
  return /Failed to connect|ECONNRESET|socket hang up/.test(failure)
    ? `may require TLS; specify ${tlsFlags}`
    : undefined;
}

function toAdminError(error: unknown): AdminError {
  const code = error instanceof Error && 'code' in error && typeof error.code === 'number' ? error.code : 2;
  const isUnimplemented = code === grpcStatus.UNIMPLEMENTED;
  const message = isUnimplemented
    ? 'PM runs an earlier version that does not support this operation; upgrade it'
    : grpcErrorMessage(error);
  return new AdminError(grpcStatus[code] ?? 'UNKNOWN', message);
}
