/**
 * In-process client of the admin API, used by the dashboard. It calls the gRPC handlers directly, with the
 * cluster token that the dashboard user logged in with. Dashboard actions therefore get the same
 * authorization, validation and responses as the CLI, even when another PM is the leader.
 */
import {
  type Metadata,
  type ServiceDefinition,
  status,
  type UntypedHandleCall,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';

/**
 * The admin methods that the browser may call. All of them modify the cluster; the browser reads through the
 * dashboard's views instead.
 */
const ALLOWED_ACTIONS: readonly string[] = [
  'ActivateNode',
  'CancelOperation',
  'CreateTable',
  'DrainNode',
  'DropTable',
  'MoveSlot',
  'Rebalance',
  'RemoveNode',
  'ReplaceNode',
  'SetTablePassword',
  'TransferLeader',
  'UpdateTable',
];

const HTTP_STATUS: Readonly<Record<number, number>> = {
  [status.INVALID_ARGUMENT]: 400,
  [status.UNAUTHENTICATED]: 401,
  [status.NOT_FOUND]: 404,
  [status.INTERNAL]: 500,
  [status.UNAVAILABLE]: 503,
  [status.DEADLINE_EXCEEDED]: 504,
};

/** An error with an HTTP status and a message that is shown to the user. */
export class HttpError extends Error {
  override readonly name = 'HttpError';

  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

type Handler = (
  call: { readonly request: object; readonly metadata: Metadata },
  callback: (error: { readonly code: number; readonly details: string } | null, response?: object) => void,
) => void;

export class AdminCalls {
  constructor(
    private readonly service: ServiceDefinition,
    private readonly handlers: UntypedServiceImplementation,
  ) {}

  /**
   * Calls `method` on behalf of the browser. Rejects with an `HttpError` if the method is not allowed or the
   * call fails.
   */
  runAction(method: string, request: object, metadata: Metadata): Promise<object> {
    if (!ALLOWED_ACTIONS.includes(method)) return Promise.reject(new HttpError(404, 'unknown action'));
    return this.call(method, request, metadata);
  }

  call(method: string, request: object, metadata: Metadata): Promise<object> {
    const normalized = this.normalizeRequest(method, request);
    const handler = this.handlers[method] as UntypedHandleCall as unknown as Handler;
    return new Promise((resolve, reject) => {
      handler({ request: normalized, metadata }, (error, response) => {
        if (error === null) resolve(response!);
        else reject(new HttpError(HTTP_STATUS[error.code] ?? 409, error.details));
      });
    });
  }

  /**
   * Serializes and deserializes the request as gRPC would, so that missing fields get their defaults and the
   * others get their declared types.
   */
  private normalizeRequest(method: string, request: object): object {
    const { requestSerialize, requestDeserialize } = this.service[method]!;
    try {
      return requestDeserialize(requestSerialize(request)) as object;
    } catch (error) {
      throw new HttpError(400, `malformed request: ${(error as Error).message}`);
    }
  }
}
