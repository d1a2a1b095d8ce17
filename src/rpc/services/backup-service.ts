/**
 * The client and server of talus.backup.v1.BackupService, through which a backup streams a slot's state and
 * log from its leader. Each node serves it on its peer port.
 */

import type {
  handleUnaryCall,
  ServerWritableStream,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import { DataLoss } from '../../cluster/degraded.js';
import type {
  ReadLogRequest,
  ReadLogResponse,
  ReadStateRequest,
  ReadStateResponse,
  RecordBackupRequest,
} from '../generated/backup.js';
import { GrpcClient, grpcErrorMessage } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

/**
 * One chunk of a snapshot of a slot (a shard). `rows` holds key-value pairs of the storage engine. The first
 * chunk has `meta`, which states the log entries that the snapshot covers.
 */
export type StatePart = Partial<ReadStateResponse>;

/**
 * One chunk of a slot's Raft log. The first chunk has `lastIndex`, the last entry of the stream, and two
 * times. `throughMs` is a lower bound on the timestamps of all later entries, and `nowMs` is an upper bound
 * on those up to `lastIndex`.
 */
export type LogPart = Partial<ReadLogResponse>;

/** The slot cannot be read from this node. */
export class NotReadable extends Error {
  override readonly name = 'NotReadable';

  constructor(
    /**
     * `elsewhere` means that another node leads the slot, or that this node is unreachable. `gone` means that
     * the requested entries have been compacted.
     */
    readonly reason: 'elsewhere' | 'gone',
    message: string,
  ) {
    super(message);
  }
}

/**
 * Streams the data of slots for a backup. Both methods reject with `NotReadable` if the node cannot serve the
 * slot.
 */
export interface SlotReader {
  readState(groupId: number): AsyncIterable<StatePart>;
  readLog(groupId: number, afterIndex: number): AsyncIterable<LogPart>;
}

const BAD_TOKEN = 'wrong or missing cluster token';
const STATUS_BY_REASON = { elsewhere: status.FAILED_PRECONDITION, gone: status.OUT_OF_RANGE } as const;

export function backupService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/backup/v1/backup.proto'), 'talus.backup.v1.BackupService');
}

type Call<Request, Part> = ServerWritableStream<Request, Part>;

/**
 * `onBackup` is called for every authorized request of a running backup, before anything is read. The
 * callbacks must not reject.
 */
export function backupHandlers(
  security: Security,
  slots: SlotReader,
  onBackup: () => Promise<void>,
  onBackupCompleted: (throughMs: number) => Promise<void> = async () => {},
): UntypedServiceImplementation {
  const serve =
    <Request, Part>(read: (request: Request) => AsyncIterable<Part>) =>
    (call: Call<Request, Part>): void => {
      if (!security.isAuthorized(call.metadata))
        return endWithStatus(call, status.UNAUTHENTICATED, BAD_TOKEN);
      void onBackup();
      void streamParts(call, () => read(call.request));
    };
  const retainLog: handleUnaryCall<object, object> = ({ metadata }, callback) => {
    if (security.isAuthorized(metadata)) void onBackup().then(() => callback(null, {}));
    else callback({ code: status.UNAUTHENTICATED, details: BAD_TOKEN });
  };
  const recordBackup: handleUnaryCall<RecordBackupRequest, object> = ({ metadata, request }, callback) => {
    if (security.isAuthorized(metadata))
      void onBackupCompleted(request.throughMs).then(() => callback(null, {}));
    else callback({ code: status.UNAUTHENTICATED, details: BAD_TOKEN });
  };
  return {
    RetainLog: retainLog,
    RecordBackup: recordBackup,
    ReadState: serve(({ groupId }: ReadStateRequest) => slots.readState(groupId)),
    ReadLog: serve(({ groupId, afterIndex }: ReadLogRequest) => slots.readLog(groupId, afterIndex)),
  };
}

/** Streams the chunks, honoring gRPC backpressure. Stops when either side ends the call. */
async function streamParts<Request, Part>(
  call: Call<Request, Part>,
  read: () => AsyncIterable<Part>,
): Promise<void> {
  let resume = (): void => {};
  for (const event of ['drain', 'cancelled', 'close'] as const) call.on(event, () => resume());
  try {
    for await (const part of read()) {
      if (call.cancelled) return;
      if (call.write(part)) continue;
      await new Promise<void>((resolve) => {
        resume = resolve;
      });
    }
    call.end();
  } catch (error) {
    if (error instanceof DataLoss) return endWithStatus(call, status.DATA_LOSS, error.message);
    const code = error instanceof NotReadable ? STATUS_BY_REASON[error.reason] : status.UNAVAILABLE;
    endWithStatus(call, code, (error as Error).message);
  }
}

/** Ends a stream with a gRPC status, in the way that grpc-js expects. */
function endWithStatus(
  call: { emit(event: 'error', error: object): unknown },
  code: status,
  details: string,
): void {
  call.emit('error', { code, details });
}

/** The client of the backup service for one node. */
export class RemoteSlotReader implements SlotReader {
  private readonly client: GrpcClient;

  constructor(
    private readonly address: string,
    security: Security,
  ) {
    this.client = new GrpcClient(backupService(), address, security);
  }

  readState(groupId: number): AsyncIterable<StatePart> {
    return this.translateErrors(this.client.stream<StatePart>('ReadState', { groupId }));
  }

  readLog(groupId: number, afterIndex: number): AsyncIterable<LogPart> {
    return this.translateErrors(this.client.stream<LogPart>('ReadLog', { groupId, afterIndex }));
  }

  async retainLog(deadlineMs: number): Promise<void> {
    await this.client.unary('RetainLog', {}, deadlineMs);
  }

  async recordBackup(throughMs: number, deadlineMs: number): Promise<void> {
    await this.client.unary('RecordBackup', { throughMs }, deadlineMs);
  }

  close(): void {
    this.client.close();
  }

  private async *translateErrors<Part>(parts: AsyncIterable<Part>): AsyncGenerator<Part, void> {
    try {
      yield* parts;
    } catch (error) {
      const { code } = error as { readonly code?: number };
      if (code === status.UNIMPLEMENTED)
        throw new Error(
          `the node at ${this.address} runs an earlier version that does not support backups; upgrade all nodes first`,
        );
      const message = grpcErrorMessage(error);
      if (code === status.DATA_LOSS) throw new DataLoss(message);
      // Trying another node would fail in the same way.
      if (code === undefined || code === status.UNAUTHENTICATED) throw new Error(message);
      throw new NotReadable(code === STATUS_BY_REASON.gone ? 'gone' : 'elsewhere', message);
    }
  }
}
