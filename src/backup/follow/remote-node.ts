/** A backup's connection to one node. */

import { status } from '@grpc/grpc-js';
import type { BackupStatus, ClusterDescription } from '../../cluster/backup-status.js';
import type { LogChunk, LogListing, LogRead, SnapshotPart, SnapshotRead } from '../../cluster/log-copies.js';
import { describeUnsupportedPeer } from '../../cluster/peer-support.js';
import type { Topology } from '../../cluster/topology.js';
import type { ListLogsResponse } from '../../rpc/generated/placement.js';
import { GrpcClient, grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import type { Security } from '../../rpc/security/credentials.js';
import { backupService, NotReadable } from '../../rpc/services/backup-service.js';
import { decodeListing, logService } from '../../rpc/services/log-service.js';
import { fetchTopology } from '../../rpc/services/topology-service.js';
import type { Env } from '../../runtime/env.js';
import type { BackupNode } from './cluster-source.js';

const CALL_TIMEOUT_MS = 8000;
/** A stream is canceled if the node lets the reader wait this long, for example because its disk is full. */
const SILENCE_MS_MAX = 30_000;
const CHANNEL_OPTIONS = {
  // By default, gRPC waits for up to two minutes before it tries a restarted node again.
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 1000,
  // The default allows only 64 KiB per round trip.
  'grpc-node.flow_control_window': 2 * 1024 * 1024,
};
const REASONS: Readonly<Record<number, NotReadable['reason']>> = {
  [status.OUT_OF_RANGE]: 'gone',
  [status.DATA_LOSS]: 'corrupt',
};

export class RemoteNode implements BackupNode {
  private readonly client: GrpcClient;
  private readonly streams = new Set<AbortController>();

  constructor(
    private readonly address: string,
    private readonly security: Security,
    private readonly env: Env,
  ) {
    this.client = new GrpcClient({ ...backupService(), ...logService() }, address, security, CHANNEL_OPTIONS);
  }

  topology(): Promise<Topology> {
    return fetchTopology(this.address, this.security, this.env).catch(this.rethrow);
  }

  describe(): Promise<ClusterDescription> {
    return this.call('Describe', {});
  }

  async reportStatus(backupStatus: BackupStatus): Promise<void> {
    if (backupStatus.throughMs > 0) await this.call('RecordBackup', backupStatus);
  }

  async listLogs(confirmTableIds: readonly number[]): Promise<LogListing> {
    return decodeListing(await this.call<ListLogsResponse>('ListLogs', { confirmTableIds }));
  }

  readLogs(reads: readonly LogRead[]): AsyncIterable<LogChunk> {
    return this.stream('ReadLogs', { reads });
  }

  readSnapshot(read: SnapshotRead): AsyncIterable<SnapshotPart> {
    return this.stream('ReadSnapshot', read);
  }

  close(): void {
    for (const stream of this.streams) stream.abort();
    this.client.close();
  }

  private call<Response>(method: string, request: object): Promise<Response> {
    return this.client
      .unary<Response>(method, request, this.env.wallMs() + CALL_TIMEOUT_MS)
      .catch(this.rethrow);
  }

  private async *stream<Part>(method: string, request: object): AsyncGenerator<Part, void> {
    const stream = new AbortController();
    const startTimer = () => this.env.after(SILENCE_MS_MAX, () => stream.abort());
    let timer = startTimer();
    this.streams.add(stream);
    try {
      for await (const part of this.client.stream<Part>(method, request, stream.signal)) {
        timer.cancel();
        yield part;
        timer = startTimer();
      }
    } catch (error) {
      this.rethrow(error);
    } finally {
      timer.cancel();
      this.streams.delete(stream);
    }
  }

  private readonly rethrow = (error: unknown): never => {
    const { code = status.UNKNOWN } = error as { readonly code?: number };
    if (code === status.UNAUTHENTICATED)
      throw new Error(
        'the nodes require the cluster token, which is missing or incorrect: specify it with --cluster-token-file',
      );
    if (code === status.UNIMPLEMENTED)
      throw new Error(describeUnsupportedPeer(`the node at ${this.address}`));
    throw new NotReadable(REASONS[code] ?? 'elsewhere', grpcErrorMessage(error));
  };
}
