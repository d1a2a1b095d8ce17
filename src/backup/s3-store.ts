/**
 * A backup store in S3 or an S3-compatible service, such as MinIO, Ceph or R2. It uses four API calls, signed
 * with AWS Signature Version 4.
 *
 * Custom endpoints use path-style URLs, which all compatible services support. AWS itself uses
 * virtual-hosted-style URLs.
 */
import { type Env, pause } from '../runtime/env.js';
import { exchange, type HttpResponse } from './http-exchange.js';
import { type AwsCredentials, resolveEndpoint, resolveRegion } from './s3-credentials.js';
import { type S3Request, signRequest } from './s3-signature.js';
import type { BackupStore, ByteRange } from './store.js';
import { elementTexts } from './xml.js';

export interface S3Settings {
  readonly bucket: string;
  /** Prepended to every object name. Either empty or ends with a slash. */
  readonly prefix: string;
  /** A custom endpoint such as `http://host:port`, or undefined for the one that AWS's settings name. */
  readonly endpoint: string | undefined;
}

/** These two limits apply until the server has accepted a request, so that a wrong address fails quickly. */
const ATTEMPTS = 5;
const FIRST_CONTACT_MS_MAX = 15_000;
const OUTAGE_MS_MAX = 300_000;
const RETRY_MS = 250;
const RETRY_MS_MAX = 4000;
const PARTIAL_CONTENT = 206;
const RANGE_NOT_SATISFIABLE = 416;
const NOT_FOUND = 404;
const SERVER_ERROR = 500;
/** Error codes for credentials that have expired or were rotated. */
const CREDENTIALS_EXPIRED = /ExpiredToken|TokenRefreshRequired|InvalidToken|InvalidAccessKeyId/;
/** Client errors (4xx) that are worth retrying. */
const TRANSIENT = /^(?:408|429)\b|^\d+ (?:RequestTimeout|OperationAborted|SlowDown)\b/;

export class S3Store implements BackupStore {
  private location: Promise<[region: string, endpoint: string | undefined]> | undefined;
  private health: 'unknown' | 'up' | 'down' = 'unknown';

  constructor(
    private readonly settings: S3Settings,
    private readonly credentials: AwsCredentials,
    private readonly env: Pick<Env, 'after' | 'wallMs'>,
    private readonly note: (text: string) => void = () => {},
  ) {}

  async put(name: string, body: Buffer): Promise<void> {
    await this.sendWithRetries({ method: 'PUT', key: this.settings.prefix + name, body });
  }

  async get(name: string, range?: ByteRange): Promise<Buffer | undefined> {
    return this.sendWithRetries({ method: 'GET', key: this.settings.prefix + name, range });
  }

  async list(prefix: string, after = ''): Promise<readonly string[]> {
    const names: string[] = [];
    const start = after === '' ? {} : { 'start-after': this.settings.prefix + after };
    for (let token = ''; ;) {
      const continuation = token === '' ? start : { 'continuation-token': token };
      const query = { 'list-type': '2', prefix: this.settings.prefix + prefix, ...continuation };
      const page = (await this.sendWithRetries({ method: 'GET', key: '', query }))?.toString() ?? '';
      for (const key of elementTexts(page, 'Key')) names.push(key.slice(this.settings.prefix.length));
      const [next] = elementTexts(page, 'NextContinuationToken');
      // Some servers ignore `start-after`.
      if (next === undefined) return names.filter((name) => name > after).sort();
      token = next;
    }
  }

  async remove(name: string): Promise<void> {
    await this.sendWithRetries({ method: 'DELETE', key: this.settings.prefix + name });
  }

  /**
   * Sends a request and returns the response body, or undefined if the object does not exist. All requests
   * are idempotent, so they are safe to retry.
   */
  private async sendWithRetries(request: S3Request): Promise<Buffer | undefined> {
    this.location ??= Promise.all([resolveRegion(), this.settings.endpoint ?? resolveEndpoint()]);
    const [region, endpoint] = await this.location;
    const base = bucketUrl({ ...this.settings, region, endpoint });
    const startedMs = this.env.wallMs();
    let hasReloadedKeys = false;
    for (let attempt = 1; ; attempt++) {
      const { status, body, reason } = await this.sendOnce(request, base, region);
      if (CREDENTIALS_EXPIRED.test(reason) && !hasReloadedKeys) {
        hasReloadedKeys = true;
        this.credentials.invalidate();
        continue;
      }
      const isMissing = status === NOT_FOUND && !reason.includes('NoSuchBucket');
      if (body !== undefined || (isMissing && request.key !== '' && request.method !== 'PUT')) {
        this.health = 'up';
        return body;
      }
      const isRetryable = status === 0 || status >= SERVER_ERROR || TRANSIENT.test(reason);
      const failure = `${request.method} ${base.href}${request.key}: ${reason}`;
      if (!isRetryable || !this.mayRetry(attempt, this.env.wallMs() - startedMs)) throw new Error(failure);
      if (attempt === ATTEMPTS && this.health === 'up') {
        this.health = 'down';
        this.note(`${failure}; retrying for up to ${OUTAGE_MS_MAX / 1000} seconds`);
      }
      await pause(this.env, Math.min(RETRY_MS * 2 ** attempt, RETRY_MS_MAX));
    }
  }

  private mayRetry(attempts: number, elapsedMs: number): boolean {
    if (this.health === 'unknown') return attempts < ATTEMPTS && elapsedMs < FIRST_CONTACT_MS_MAX;
    return attempts < ATTEMPTS || elapsedMs < OUTAGE_MS_MAX;
  }

  private async sendOnce(
    request: S3Request,
    base: URL,
    region: string,
  ): Promise<{ readonly status: number; readonly body?: Buffer; readonly reason: string }> {
    const keys = await this.credentials.keys();
    const { url, headers } = signRequest(request, base, { region, ...keys }, this.env.wallMs());
    const { method, body, range } = request;
    const partial = range && { range: `bytes=${range.at}-${range.at + range.bytes - 1}` };
    try {
      const response = await exchange(method, url, { ...headers, ...partial }, body);
      const { status } = response;
      if (status === RANGE_NOT_SATISFIABLE) return { status, body: Buffer.alloc(0), reason: '' };
      if (status >= 300) return { status, reason: explainFailure(response, region) };
      const at = status === PARTIAL_CONTENT ? 0 : (range?.at ?? 0);
      return { status, body: response.body.subarray(at, range && at + range.bytes), reason: '' };
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException;
      return { status: 0, reason: message || String(code) };
    }
  }
}

/**
 * Describes a failed response: the HTTP status, S3's error code and message, and the bucket's region if the
 * request was sent to a different one.
 */
function explainFailure({ status, headers, body }: HttpResponse, region: string): string {
  const [code, message, namedRegion] = ['Code', 'Message', 'Region'].map(
    (name) => elementTexts(String(body), name)[0],
  );
  const bucketRegion = headers['x-amz-bucket-region'] ?? namedRegion ?? region;
  const advice =
    bucketRegion === region
      ? ''
      : ` (the bucket is in ${bucketRegion}, not in ${region}: set AWS_REGION=${bucketRegion})`;
  return `${status}${code ? ` ${code}` : ''}${message ? `: ${message}` : ''}${advice}`;
}

/**
 * Returns the bucket's URL. Uses path style if the bucket name contains dots, because AWS's wildcard
 * certificate does not cover such names.
 */
export function bucketUrl({
  bucket,
  endpoint,
  region,
}: Pick<S3Settings, 'bucket' | 'endpoint'> & { readonly region: string }): URL {
  if (endpoint !== undefined) return new URL(`${endpoint.replace(/\/+$/, '')}/${bucket}/`);
  const host = `s3.${region}.${region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'}`;
  return new URL(bucket.includes('.') ? `https://${host}/${bucket}/` : `https://${bucket}.${host}/`);
}
