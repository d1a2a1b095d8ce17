/**
 * The client and server of talus.storage.v1.StorageService, through which the placement manager (PM) asks a
 * node to compact or measure its storage. A compaction streams its progress and has no deadline, because it may take
 * hours.
 */
import type {
  handleServerStreamingCall,
  handleUnaryCall,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import type {
  CompactRequest,
  CompactResponse,
  MeasureRequest,
  MeasureResponse,
} from '../generated/storage.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

export type CompactionProgress = CompactResponse;

/** Starts a compaction or joins the running one, and yields its progress. Stopping early does not cancel it. */
type Compact = () => AsyncIterable<CompactionProgress>;

export type Measurement = MeasureResponse;

export interface StorageMaintenance {
  readonly compact: Compact;
  measure(groupIds: readonly number[]): Promise<Measurement>;
}

const UNAUTHENTICATED = { code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' };

export function storageService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/storage/v1/storage.proto'), 'talus.storage.v1.StorageService');
}

export function storageHandlers(
  security: Security,
  { compact, measure }: StorageMaintenance,
): UntypedServiceImplementation {
  const handleCompact: handleServerStreamingCall<CompactRequest, CompactResponse> = async (call) => {
    if (!security.isAuthorized(call.metadata)) return void call.emit('error', UNAUTHENTICATED);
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
  const handleMeasure: handleUnaryCall<MeasureRequest, MeasureResponse> = (call, callback) => {
    if (!security.isAuthorized(call.metadata)) return callback(UNAUTHENTICATED);
    measure(call.request.groupIds).then(
      (measurement) => callback(null, measurement),
      (error: Error) => callback({ code: status.ABORTED, details: error.message }),
    );
  };
  return { Compact: handleCompact, Measure: handleMeasure };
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

/** Measures slots on their leader, at the given peer address. Rejects with a `ServiceError`. */
export function measureOnNode(
  address: string,
  security: Security,
  groupIds: readonly number[],
  deadlineMs: number,
): Promise<Measurement> {
  const client = new GrpcClient(storageService(), address, security);
  return client.unary<Measurement>('Measure', { groupIds }, deadlineMs).finally(() => client.close());
}
