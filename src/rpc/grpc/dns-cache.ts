/**
 * A DNS cache and a custom name resolver for gRPC channels. It remembers the last addresses of each host
 * name.
 *
 * If the first configured DNS server is down, every lookup takes five seconds, which is longer than Talus's
 * connect deadlines. grpc-js resolves the name again for each channel, and each connection attempt opens a
 * new channel, so no attempt would ever succeed. With this cache, a lookup outlives the channel that started
 * it, and a name that has been resolved once never blocks for long again. Callers with a deadline should
 * await `dnsCache.resolve` before they start it.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { experimental, Metadata, status } from '@grpc/grpc-js';
import { type Env, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';

/**
 * How long to wait for a refresh when cached addresses exist. A healthy DNS server responds within this time,
 * so a changed address takes effect immediately.
 */
const REFRESH_WAIT_MS = 200;
/**
 * Cached addresses are used without a new lookup for this long, which covers all channels of one connection
 * attempt.
 */
const FRESH_MS = 500;
const ENTRIES_MAX = 4096;

interface CacheEntry {
  addresses: readonly string[] | undefined;
  resolvedAtMs: number;
  /**
   * The lookup in flight, if any. `resultOrTimeout` resolves when the lookup settles, or after
   * `REFRESH_WAIT_MS`.
   */
  pending:
    | { readonly full: Promise<readonly string[]>; readonly resultOrTimeout: Promise<unknown> }
    | undefined;
}

export class DnsCache {
  private readonly entries = new Map<string, CacheEntry>();

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly lookUp: (host: string) => Promise<readonly string[]>,
  ) {}

  /**
   * Returns the addresses of a host. Rejects only if the lookup fails and the name has never been resolved.
   */
  async resolve(host: string): Promise<readonly string[]> {
    const entry = this.getOrCreateEntry(host);
    const isFresh = this.env.monotonicMs() - entry.resolvedAtMs < FRESH_MS;
    if (entry.addresses !== undefined && isFresh) return entry.addresses;
    entry.pending ??= this.refresh(host, entry);
    if (entry.addresses === undefined) return entry.pending.full;
    await entry.pending.resultOrTimeout;
    return entry.addresses;
  }

  private refresh(host: string, entry: CacheEntry): NonNullable<CacheEntry['pending']> {
    const full = this.lookUp(host)
      .then((addresses) => {
        entry.addresses = addresses;
        entry.resolvedAtMs = this.env.monotonicMs();
        return addresses;
      })
      .finally(() => {
        entry.pending = undefined;
      });
    const resultOrTimeout = new Promise<void>((resolve) => {
      const timer = this.env.after(REFRESH_WAIT_MS, resolve);
      const end = (): void => {
        timer.cancel();
        resolve();
      };
      full.then(end, end);
    });
    return { full, resultOrTimeout };
  }

  private getOrCreateEntry(host: string): CacheEntry {
    let cached = this.entries.get(host);
    if (cached === undefined) {
      if (this.entries.size >= ENTRIES_MAX) this.entries.delete(this.entries.keys().next().value!);
      cached = { addresses: undefined, resolvedAtMs: Number.NEGATIVE_INFINITY, pending: undefined };
      this.entries.set(host, cached);
    }
    return cached;
  }
}

/** The process-wide cache, which all channels share. */
export const dnsCache = new DnsCache(systemEnv(silentLog), async (host) =>
  (await lookup(host, { all: true })).map(({ address }) => address),
);

/** Returns the host of `host:port` if it is a name, or undefined if it is an IP address. */
export function extractHostName(address: string): string | undefined {
  const parts = experimental.splitHostPort(address);
  return parts?.port === undefined || isIP(parts.host) !== 0 ? undefined : parts.host;
}

const SCHEME = 'talus-host';

/**
 * Returns the gRPC target for `host:port`. A host name remains the channel's authority, so TLS still checks
 * the certificate against it.
 */
export function grpcTarget(address: string): string {
  return extractHostName(address) === undefined ? address : `${SCHEME}:${address}`;
}

class CachingResolver implements experimental.Resolver {
  /**
   * Incremented by `destroy` to discard the lookup in flight. grpc-js may use the resolver again afterward.
   */
  private generation = 0;
  private isResolving = false;

  constructor(
    private readonly target: experimental.GrpcUri,
    private readonly listener: experimental.ResolverListener,
  ) {}

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  updateResolution(): void {
    if (this.isResolving) return;
    this.isResolving = true;
    const { generation } = this;
    const { host, port } = experimental.splitHostPort(this.target.path)!;
    const report = (result: Parameters<experimental.ResolverListener>[0]): void => {
      if (generation !== this.generation) return;
      // Clear `isResolving` only afterward. The listener may request another resolution, which would return
      // the same addresses in an endless loop.
      this.listener(result, {}, null, '');
      this.isResolving = false;
    };
    dnsCache.resolve(host).then(
      (addresses) =>
        report(
          experimental.statusOrFromValue(
            addresses.map((address) => ({ addresses: [{ host: address, port: port! }] })),
          ),
        ),
      (error: Error) => {
        const details = `cannot resolve ${host}: ${error.message}`;
        report(
          experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata: new Metadata() }),
        );
      },
    );
  }

  destroy(): void {
    this.generation++;
    this.isResolving = false;
  }
}

experimental.registerResolver(SCHEME, CachingResolver);
