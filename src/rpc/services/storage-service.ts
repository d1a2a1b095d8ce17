/**
 * The client and server of talus.storage.v1.StorageService, through which the placement manager (PM) asks a
 * node to compact its storage. The call streams its progress and has no deadline, because it may take hours.
 */
import type {
  handleServerStreamingCall,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import type { CompactRequest, CompactResponse } from '../generated/storage.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

export type CompactionProgress = CompactResponse;

/** Starts a compaction or joins the running one, and yields its progress. Stopping early does not cancel it. */
export type Compact = () => AsyncIterable<CompactionProgress>;

export function storageService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/storage/v1/storage.proto'), 'talus.storage.v1.StorageService');
}

export function storageHandlers(security: Security, compact: Compact): UntypedServiceImplementation {
  const handler: handleServerStreamingCall<CompactRequest, CompactResponse> = async (call) => {
    if (!security.isAuthorized(call.metadata))
      return void call.emit('error', {
        code: status.UNAUTHENTICATED,
        details: 'wrong or missing cluster token',
      });
    try {
      for await (const progress of compact()) {
        if (call.cancelled) return;
        if (progress.done || !call.writableNeedDrain) call.write(progress);
      }
      call.end();
    } catch (error) {
      call.emit('error', { code: status.ABORTED, details: (error as Error).message });
    }
  };
  return { Compact: handler };
}

/** Compacts the node at the given peer address. Iteration rejects with a `ServiceError`. */
export async function* compactNode(address: string, security: Security): AsyncGenerator<CompactionProgress> {
  const client = new GrpcClient(storageService(), address, security);
  try {
    yield* client.stream<CompactionProgress>('Compact', {});
  } finally {
    client.close();
  }
}
