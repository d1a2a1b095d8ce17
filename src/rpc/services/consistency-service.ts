/**
 * The client and server of talus.consistency.v1.ConsistencyService, through which the placement manager (PM)
 * asks the leader of a slot (a shard) to check that its replicas hold the same data.
 *
 * A *pass* is one such check of an entire slot. It may take long, so each call advances it only briefly and
 * returns its progress as a `Pass`, which the caller sends back with the next call.
 */
import type { handleUnaryCall, ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import type { Pass, PassRequest } from '../../cluster/consistency.js';
import type { Env } from '../../runtime/env.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

/**
 * Runs the next part of a consistency check. Resolves with undefined if the node cannot check the slot right
 * now.
 */
export type ContinuePass = (request: PassRequest) => Promise<Pass | undefined>;

/** The call deadline. A call runs for half a second, plus one step that may wait for a lagging replica. */
const CALL_MS_MAX = 20_000;
/**
 * `pass.row` is the last storage engine key that was compared, without the prefix that identifies the
 * replica's data. It always starts with the two bytes that identify its key range.
 */
const ROW_BYTES_MIN = 2;

export function consistencyService(): ServiceDefinition {
  const loaded = loadProto('talus/consistency/v1/consistency.proto');
  return serviceDefinition(loaded, 'talus.consistency.v1.ConsistencyService');
}

export function consistencyHandlers(
  security: Security,
  continuePass: ContinuePass,
): UntypedServiceImplementation {
  const handler: handleUnaryCall<PassRequest, { readonly pass: Pass }> = (
    { metadata, request },
    callback,
  ) => {
    if (!security.isAuthorized(metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    if (((request.pass as Pass | null)?.row.length ?? 0) < ROW_BYTES_MIN)
      return callback({ code: status.INVALID_ARGUMENT, details: 'pass.row: expected at least two bytes' });
    const details =
      "cannot run the consistency check: the node is not the slot's leader, or the slot is being reconfigured";
    continuePass(request).then(
      (pass) => (pass ? callback(null, { pass }) : callback({ code: status.FAILED_PRECONDITION, details })),
      (error: Error) => callback({ code: status.INTERNAL, details: error.message }),
    );
  };
  return { ContinuePass: handler };
}

/** A client that calls nodes at their peer addresses, with one connection per node. */
export class ConsistencyClient {
  private readonly service = consistencyService();
  private readonly clients = new Map<string, GrpcClient>();

  constructor(
    private readonly security: Security,
    private readonly env: Env,
  ) {}

  /** Continues a consistency check on the node at `address`. Rejects with a `ServiceError`. */
  async continuePass(address: string, request: PassRequest): Promise<Pass> {
    const client = this.clients.getOrInsertComputed(
      address,
      () => new GrpcClient(this.service, address, this.security),
    );
    const deadlineMs = this.env.wallMs() + CALL_MS_MAX;
    return (await client.unary<{ readonly pass: Pass }>('ContinuePass', request, deadlineMs)).pass;
  }

  close(): void {
    for (const client of this.clients.values()) client.close();
  }
}
