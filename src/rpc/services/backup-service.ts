/**
 * The server of talus.backup.v1.BackupService, through which a backup describes a node and reports
 * its own status. Each node serves it on its peer port.
 */

import type {
  handleUnaryCall,
  ServerWritableStream,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import type { BackupStatus, ClusterDescription } from '../../cluster/backup-status.js';
import { DataLoss } from '../../cluster/degraded.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

/** The slot cannot be read from this node. */
export class NotReadable extends Error {
  override readonly name = 'NotReadable';

  constructor(
    /**
     * `elsewhere` means that another node leads the slot, or that this node is unreachable. `gone` means that
     * the requested entries have been compacted, and `corrupt` that the only copy of the data is.
     */
    readonly reason: 'elsewhere' | 'gone' | 'corrupt',
    message: string,
  ) {
    super(message);
  }
}

const BAD_TOKEN = 'wrong or missing cluster token';
const STATUS_BY_REASON = {
  elsewhere: status.FAILED_PRECONDITION,
  gone: status.OUT_OF_RANGE,
  corrupt: status.DATA_LOSS,
} as const;

export function backupService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/backup/v1/backup.proto'), 'talus.backup.v1.BackupService');
}

type Call<Request, Part> = ServerWritableStream<Request, Part>;

export interface BackupHooks {
  /** Called for every authorized request of a running backup, before anything is read. Must not reject. */
  onBackup(): Promise<void>;
  onStatus(status: BackupStatus): Promise<void>;
  describe(): Promise<ClusterDescription>;
}

export function backupHandlers(
  security: Security,
  { onStatus, describe }: BackupHooks,
): UntypedServiceImplementation {
  return {
    RecordBackup: unaryHandler(security, onStatus),
    Describe: unaryHandler(security, describe),
  };
}

export function unaryHandler<Request>(
  security: Security,
  answer: (request: Request) => Promise<unknown>,
): handleUnaryCall<Request, unknown> {
  return ({ metadata, request }, callback) => {
    if (!security.isAuthorized(metadata))
      return callback({ code: status.UNAUTHENTICATED, details: BAD_TOKEN });
    answer(request).then(
      (response) => callback(null, response ?? {}),
      (error: Error) => callback({ code: status.UNAVAILABLE, details: error.message }),
    );
  };
}

export function streamingHandler<Request, Part>(
  security: Security,
  onBackup: () => Promise<void>,
  read: (request: Request) => AsyncIterable<Part>,
): (call: Call<Request, Part>) => void {
  return (call) => {
    if (!security.isAuthorized(call.metadata)) return endWithStatus(call, status.UNAUTHENTICATED, BAD_TOKEN);
    void onBackup();
    void streamParts(call, () => read(call.request));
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
