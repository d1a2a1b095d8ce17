/**
 * The admin API as the board calls it: the same handlers, in this process, with the token that the user of the page has shown. So the page can do
 * what the command line can, with the same rights, checks and answers, also where another PM leads.
 */
import {
  type Metadata,
  type ServiceDefinition,
  status,
  type UntypedHandleCall,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';

/** The admin methods that the page may call. None is a read: the page reads through the board's views. */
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

/** An error with an HTTP status, and a message for the user. */
export class HttpError extends Error {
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

  /** Rejects with an HttpError. */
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

  /** Encodes and decodes the request as gRPC would: missing fields get their defaults, and the others their declared types. */
  private normalizeRequest(method: string, request: object): object {
    const { requestSerialize, requestDeserialize } = this.service[method]!;
    try {
      return requestDeserialize(requestSerialize(request)) as object;
    } catch (error) {
      throw new HttpError(400, `malformed request: ${(error as Error).message}`);
    }
  }
}
