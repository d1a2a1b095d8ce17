/** The server of talus.placement.v1.LogService, through which a backup follows all Raft logs on a node. */
import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import type { LogChunk, LogListing, LogRead, SnapshotPart, SnapshotRead } from '../../cluster/log-copies.js';
import type { ListLogsRequest, ListLogsResponse, ReadLogsRequest } from '../generated/placement.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import { decodeTopology, encodeTopology } from '../placement/topology-wire.js';
import type { Security } from '../security/credentials.js';
import { type BackupHooks, streamingHandler, unaryHandler } from './backup-service.js';

export interface LogReader {
  listLogs(confirmTableIds: readonly number[]): Promise<LogListing>;
  readLogs(reads: readonly LogRead[]): AsyncIterable<LogChunk>;
  readSnapshot(read: SnapshotRead): AsyncIterable<SnapshotPart>;
}

export function logService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/placement/v1/logs.proto'), 'talus.placement.v1.LogService');
}

export function logHandlers(
  security: Security,
  logs: LogReader,
  { onBackup }: BackupHooks,
): UntypedServiceImplementation {
  return {
    ListLogs: unaryHandler(security, async ({ confirmTableIds }: ListLogsRequest) => {
      await onBackup();
      return encodeListing(await logs.listLogs(confirmTableIds));
    }),
    ReadLogs: streamingHandler(security, onBackup, ({ reads }: ReadLogsRequest) => logs.readLogs(reads)),
    ReadSnapshot: streamingHandler(security, onBackup, (read: SnapshotRead) => logs.readSnapshot(read)),
  };
}

function encodeListing({ clusterId, epoch, copies, droppedTables }: LogListing): ListLogsResponse {
  return { copies, topology: encodeTopology({ clusterId, epoch, nodes: [], tables: droppedTables }) };
}

export function decodeListing({ copies, topology }: ListLogsResponse): LogListing {
  const { clusterId, epoch, tables } = decodeTopology(topology!);
  return { clusterId, epoch, copies, droppedTables: tables };
}
