/**
 * A backup store in S3 or an S3-compatible service, such as MinIO, Ceph or R2. It uses four API calls, signed
 * with AWS Signature Version 4.
 *
 * Custom endpoints use path-style URLs, which all compatible services support. AWS itself uses
 * virtual-hosted-style URLs.
 */
import { type Env, pause } from '../runtime/env.js';
import { type AwsCredentials, resolveRegion } from './s3-credentials.js';
import { type S3Request, signRequest } from './s3-signature.js';
import type { BackupStore } from './store.js';
import { elementTexts } from './xml.js';

export interface S3Settings {
  readonly bucket: string;
  /** Prepended to every object name. Either empty or ends with a slash. */
  readonly prefix: string;
  /** A custom endpoint such as `http://host:port`, or undefined for AWS. */
  readonly endpoint: string | undefined;
}

const ATTEMPTS = 5;
const RETRY_MS = 250;
const REQUEST_TIMEOUT_MS = 120_000;
const NOT_FOUND = 404;
const SERVER_ERROR = 500;
/** Error codes for credentials that have expired or were rotated. */
const CREDENTIALS_EXPIRED = /ExpiredToken|TokenRefreshRequired|InvalidToken|InvalidAccessKeyId/;
/** Client errors (4xx) that are worth retrying. */
const TRANSIENT = /^(?:408|429)\b|^\d+ (?:RequestTimeout|OperationAborted|SlowDown)\b/;

export class S3Store implements BackupStore {
  private region: Promise<string> | undefined;

  constructor(
    private readonly settings: S3Settings,
    private readonly credentials: AwsCredentials,
    private readonly env: Pick<Env, 'after' | 'wallMs'>,
  ) {}

  async put(name: string, body: Buffer): Promise<void> {
    await this.sendWithRetries({ method: 'PUT', key: this.settings.prefix + name, body });
  }

  async get(name: string): Promise<Buffer | undefined> {
    return this.sendWithRetries({ method: 'GET', key: this.settings.prefix + name });
  }

  async list(prefix: string): Promise<readonly string[]> {
    const names: string[] = [];
    for (let token = ''; ; ) {
      const continuation = token === '' ? {} : { 'continuation-token': token };
      const query = { 'list-type': '2', prefix: this.settings.prefix + prefix, ...continuation };
      const page = (await this.sendWithRetries({ method: 'GET', key: '', query }))?.toString() ?? '';
      for (const key of elementTexts(page, 'Key')) names.push(key.slice(this.settings.prefix.length));
      const [next] = elementTexts(page, 'NextContinuationToken');
      if (next === undefined) return names.sort();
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
    this.region ??= resolveRegion();
    const region = await this.region;
    const base = bucketUrl({ ...this.settings, region });
    let hasReloadedKeys = false;
    for (let attempt = 1; ; attempt++) {
      const { status, body, reason } = await this.sendOnce(request, base, region);
      if (CREDENTIALS_EXPIRED.test(reason) && !hasReloadedKeys) {
        hasReloadedKeys = true;
        this.credentials.invalidate();
        continue;
      }
      if (status >= 200 && status < 300) return body;
      const isMissing = status === NOT_FOUND && !reason.includes('NoSuchBucket');
      if (isMissing && request.key !== '' && request.method !== 'PUT') return undefined;
      const isRetryable = status === 0 || status >= SERVER_ERROR || TRANSIENT.test(reason);
      if (!isRetryable || attempt >= ATTEMPTS)
        throw new Error(`${request.method} ${base.href}${request.key}: ${reason}`);
      await pause(this.env, RETRY_MS * 2 ** attempt);
    }
  }

  private async sendOnce(
    request: S3Request,
    base: URL,
    region: string,
  ): Promise<{ readonly status: number; readonly body?: Buffer; readonly reason: string }> {
    const keys = await this.credentials.keys();
    const { url, headers } = signRequest(request, base, { region, ...keys }, this.env.wallMs());
    const { method, body } = request;
    try {
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
      const response = await fetch(url, {
        method,
        headers,
        signal,
        ...(body && { body: new Uint8Array(body) }),
      });
      const bytes = Buffer.from(await response.arrayBuffer());
      if (response.ok) return { status: response.status, body: bytes, reason: '' };
      return { status: response.status, reason: explainFailure(response, bytes.toString(), region) };
    } catch (error) {
      const { message, cause } = error as Error;
      return { status: 0, reason: cause instanceof Error ? cause.message : message };
    }
  }
}

/**
 * Describes a failed response: the HTTP status, S3's error code and message, and the bucket's region if the
 * request was sent to a different one.
 */
function explainFailure({ status, headers }: Response, xml: string, region: string): string {
  const [code, message, namedRegion] = ['Code', 'Message', 'Region'].map(
    (name) => elementTexts(xml, name)[0],
  );
  const bucketRegion = headers.get('x-amz-bucket-region') ?? namedRegion ?? region;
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
