/**
 * A thin gRPC client with one channel to one address, used for the admin and placement services and for the
 * other calls outside the peer transport. Deadlines are absolute times on the caller's clock. Neither this
 * class nor grpc-js retries a call.
 */
import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  type ClientDuplexStream,
  Metadata,
  type MethodDefinition,
  type ServiceDefinition,
  type ServiceError,
} from '@grpc/grpc-js';
import type { Security } from '../security/credentials.js';
import { grpcTarget } from './dns-cache.js';
import { withoutAddressAsServerName } from './server-name.js';

/** Maximum message size. The topology or status of many thousands of slots takes a few MiB. */
export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

const CHANNEL_OPTIONS = {
  'grpc.enable_retries': 0,
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
  'grpc.keepalive_time_ms': 5000,
  'grpc.keepalive_timeout_ms': 3000,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
};

/** The credentials that a caller presents. */
export type CallerSecurity = Pick<Security, 'channelCredentials' | 'callMetadata'>;

export class GrpcClient {
  private channel: { readonly client: Client; readonly credentials: ChannelCredentials };
  private isClosed = false;

  constructor(
    private readonly service: ServiceDefinition,
    private readonly address: string,
    private readonly security: CallerSecurity,
    private readonly channelOptions: ChannelOptions = {},
  ) {
    this.channel = this.connect();
  }

  /**
   * Makes a unary call, which rejects with a `ServiceError` on failure. `deadlineMs` is a wall clock time,
   * and `headers` are added to the call's metadata.
   */
  unary<Response>(
    method: string,
    request: object,
    deadlineMs: number,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Response> {
    const { path, requestSerialize, responseDeserialize } = this.method(method);
    const options = { deadline: deadlineMs };
    return new Promise((resolve, reject) => {
      this.client.makeUnaryRequest<object, Response>(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        this.metadata(headers),
        options,
        (error: ServiceError | null, response?: Response) => (error ? reject(error) : resolve(response!)),
      );
    });
  }

  /**
   * Makes a server-streaming call. Iteration rejects with a `ServiceError` on failure. The call is canceled
   * if the caller stops iterating early, or `signal` is aborted.
   */
  async *stream<Response>(method: string, request: object, signal?: AbortSignal): AsyncIterable<Response> {
    const { path, requestSerialize, responseDeserialize } = this.method(method);
    const call = this.client.makeServerStreamRequest<object, Response>(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      this.metadata({}),
    );
    signal?.addEventListener('abort', () => call.cancel());
    try {
      yield* call;
    } finally {
      // grpc-js leaves the call open when its stream is destroyed, and reports a cancellation as an error.
      call.on('error', () => {}).cancel();
    }
  }

  duplex<Request, Response>(method: string): ClientDuplexStream<Request, Response> {
    const { path, requestSerialize, responseDeserialize } = this.method(method);
    return this.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, this.metadata({}));
  }

  close(): void {
    this.isClosed = true;
    this.channel.client.close();
  }

  /**
   * The current client. A channel keeps the certificates that it was created with, so it is replaced when
   * they change. Calls in progress continue on the old channel.
   */
  private get client(): Client {
    if (!this.isClosed && this.channel.credentials !== this.security.channelCredentials) {
      this.channel.client.close();
      this.channel = this.connect();
    }
    return this.channel.client;
  }

  private connect(): GrpcClient['channel'] {
    const { address, security } = this;
    const credentials = withoutAddressAsServerName(security.channelCredentials);
    const client = new Client(grpcTarget(address), credentials, {
      ...CHANNEL_OPTIONS,
      ...this.channelOptions,
    });
    return { client, credentials: security.channelCredentials };
  }

  private method(name: string): MethodDefinition<unknown, never> {
    const method = this.service[name];
    if (method === undefined) throw new Error(`the service has no method ${name}`);
    return method as unknown as MethodDefinition<unknown, never>;
  }

  private metadata(headers: Readonly<Record<string, string>>): Metadata {
    const metadata = this.security.callMetadata();
    for (const [key, value] of Object.entries(headers)) metadata.set(key, value);
    return metadata;
  }
}

/** Returns the message of a failed call, without the prefix that gRPC adds. */
export function grpcErrorMessage(error: unknown): string {
  if (
    error instanceof Error &&
    'details' in error &&
    typeof error.details === 'string' &&
    error.details !== ''
  ) {
    return error.details;
  }
  return error instanceof Error ? error.message : String(error);
}

/** Returns a value from the trailing metadata of a failed call. */
export function grpcErrorMetadata(error: unknown, key: string): string | undefined {
  if (!(error instanceof Error) || !('metadata' in error) || !(error.metadata instanceof Metadata))
    return undefined;
  const [value] = error.metadata.get(key);
  return value === undefined ? undefined : String(value);
}
