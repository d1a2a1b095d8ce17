/** A backup's connection to one node. */
import { status } from '@grpc/grpc-js';
import type { BackupStatus, ClusterDescription } from '../../cluster/backup-status.js';
import type { LogChunk, LogListing, LogRead, SnapshotPart, SnapshotRead } from '../../cluster/log-copies.js';
import type { Topology } from '../../cluster/topology.js';
import type { ListLogsResponse } from '../../rpc/generated/placement.js';
import { GrpcClient, grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import type { Security } from '../../rpc/security/credentials.js';
import {
  backupService,
  type LogPart,
  NotReadable,
  type StatePart,
} from '../../rpc/services/backup-service.js';
import { decodeListing, logService } from '../../rpc/services/log-service.js';
import { fetchTopology } from '../../rpc/services/topology-service.js';
import type { Env } from '../../runtime/env.js';
import type { BackupNode } from './cluster-source.js';
import { listLeaderLogs, readLeaderLogs, readLeaderState } from './older-nodes.js';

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
  /** Set if the node lacked LogService when its logs were last listed. */
  private olderTopology: Topology | undefined;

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

  async describe(): Promise<ClusterDescription> {
    return (await this.call<ClusterDescription>('Describe', {})) ?? { restoredFrom: '', security: undefined };
  }

  async reportStatus(backupStatus: BackupStatus): Promise<void> {
    if (backupStatus.throughMs > 0) await this.call('RecordBackup', backupStatus);
  }

  async listLogs(confirmTableIds: readonly number[]): Promise<LogListing> {
    const response = await this.call<ListLogsResponse>('ListLogs', { confirmTableIds });
    if (response === undefined) await this.call('RetainLog', {});
    this.olderTopology = response === undefined ? await this.topology() : undefined;
    return this.olderTopology ? listLeaderLogs(this, this.olderTopology) : decodeListing(response!);
  }

  readLogs(reads: readonly LogRead[]): AsyncIterable<LogChunk> {
    return this.olderTopology ? readLeaderLogs(this, reads) : this.stream('ReadLogs', { reads });
  }

  readSnapshot(read: SnapshotRead): AsyncIterable<SnapshotPart> {
    return this.olderTopology
      ? readLeaderState(this, this.olderTopology, read)
      : this.stream('ReadSnapshot', read);
  }

  readLog(groupId: number, afterIndex: number): AsyncIterable<LogPart> {
    return this.stream('ReadLog', { groupId, afterIndex });
  }

  readState(groupId: number): AsyncIterable<StatePart> {
    return this.stream('ReadState', { groupId });
  }

  close(): void {
    for (const stream of this.streams) stream.abort();
    this.client.close();
  }

  /** Returns undefined if the node's release does not have the method. */
  private call<Response>(method: string, request: object): Promise<Response | undefined> {
    return this.client
      .unary<Response>(method, request, this.env.wallMs() + CALL_TIMEOUT_MS)
      .catch((error) => (error.code === status.UNIMPLEMENTED ? undefined : this.rethrow(error)));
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
      throw new Error(
        `the node at ${this.address} runs an earlier version that does not support backups; upgrade all nodes first`,
      );
    throw new NotReadable(REASONS[code] ?? 'elsewhere', grpcErrorMessage(error));
  };
}
