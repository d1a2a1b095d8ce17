/** Client options and error translation for the etcd metadata store (`pm/stores/etcd.ts`). */
import type { IOptions } from 'etcd3';
import type { Env } from '../../runtime/env.js';
import { StoreError } from '../store.js';

export interface EtcdStoreOptions {
  /** `host:port` or `https://host:port`. */
  readonly hosts: readonly string[];
  /** The prefix of every key, such as `/talus/`. */
  readonly prefix: string;
  readonly env: Env;
  readonly callTimeoutMs?: number;
  /**
   * The TTL of the leader's lease, which is how long the key of a crashed leader remains. Must be at least 2.
   */
  readonly leaseSeconds?: number;
  readonly username?: string;
  /** If this is a function, it is called each time the client authenticates. */
  readonly password?: string | (() => string);
}

type HostPolicy = ReturnType<NonNullable<NonNullable<IOptions['faultHandling']>['host']>>;

/**
 * A policy without a circuit breaker, which calls a host no matter how often it has failed. The etcd3 library
 * uses only a policy's `execute` method.
 */
const NO_CIRCUIT_BREAKER = {
  execute: async (call: (context: object) => unknown) => call({ signal: new AbortController().signal }),
} as unknown as HostPolicy;

/** The maximum size of a response. */
const RECEIVE_BYTES_MAX = 64 * 1024 * 1024;

/** The etcd errors that a retry cannot fix, each with advice for the operator. */
const PERMANENT_ERRORS: readonly (readonly [pattern: RegExp, remedy: string])[] = [
  [
    /database space exceeded/,
    'the storage quota is exceeded and writes are rejected; compact and defragment etcd or raise --quota-backend-bytes, then run etcdctl alarm disarm',
  ],
  [/request is too large/, "the change exceeds the maximum request size; raise etcd's --max-request-bytes"],
];

/** Runs a call and converts any failure, including a synchronous exception, to a `StoreError`. */
export async function withStoreErrors<T>(call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    const remedy = PERMANENT_ERRORS.find(([pattern]) => pattern.test(message))?.[1];
    throw new StoreError(`etcd: ${remedy ?? message}`, remedy !== undefined);
  }
}

export function clientOptions(options: EtcdStoreOptions): IOptions {
  const timeoutMs = options.callTimeoutMs ?? 3000;
  return {
    hosts: [...options.hosts],
    // Only unary calls get a deadline: streams are long-lived, and keepalives detect their failure.
    defaultCallOptions: (context) => (context.isStream ? {} : { deadline: options.env.wallMs() + timeoutMs }),
    grpcOptions: {
      'grpc.keepalive_time_ms': 10_000,
      'grpc.keepalive_timeout_ms': 5_000,
      // Ignore HTTP proxies in the environment: they are meant for web traffic, not for PM's metadata.
      'grpc.enable_http_proxy': 0,
      'grpc.max_receive_message_length': RECEIVE_BYTES_MAX,
    },
    faultHandling: { host: () => NO_CIRCUIT_BREAKER },
    ...(options.username !== undefined
      ? { auth: credentials(options.username, options.password ?? '') }
      : {}),
  };
}

function credentials(username: string, password: string | (() => string)): NonNullable<IOptions['auth']> {
  return {
    username,
    get password() {
      return typeof password === 'string' ? password : password();
    },
  };
}
