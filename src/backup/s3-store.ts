/**
 * Stores backups in S3, or in a server that speaks its protocol (MinIO, Ceph, R2): four calls, signed by AWS' version 4.
 *
 * Where an endpoint is named the bucket stands in the path, which all such servers understand; AWS itself wants it in the host's name.
 */
import { type Env, pause } from '../runtime/env.js';
import { type AwsCredentials, resolveRegion } from './s3-credentials.js';
import { type S3Request, signed } from './s3-signature.js';
import type { BackupStore } from './store.js';
import { textsOf } from './xml.js';

export interface S3Settings {
  readonly bucket: string;
  /** Put before each name; empty, or ends in a slash. */
  readonly prefix: string;
  /** `http://host:port`; undefined: AWS. */
  readonly endpoint: string | undefined;
}

const ATTEMPTS = 5;
const RETRY_MS = 250;
const ANSWER_MS_MAX = 120_000;
const NOT_FOUND = 404;
const SERVER_ERROR = 500;
/** Errors for keys that have expired or were replaced. */
const KEYS_OVER = /ExpiredToken|TokenRefreshRequired|InvalidToken|InvalidAccessKeyId/;
/** Client errors that a later attempt may not get. */
const TRANSIENT = /^(?:408|429)\b|^\d+ (?:RequestTimeout|OperationAborted|SlowDown)\b/;

export class S3Store implements BackupStore {
  private region: Promise<string> | undefined;

  constructor(
    private readonly settings: S3Settings,
    private readonly credentials: AwsCredentials,
    private readonly env: Pick<Env, 'after' | 'wallMs'>,
  ) {}

  async put(name: string, body: Buffer): Promise<void> {
    await this.call({ method: 'PUT', key: this.settings.prefix + name, body });
  }

  async get(name: string): Promise<Buffer | undefined> {
    return this.call({ method: 'GET', key: this.settings.prefix + name });
  }

  async list(prefix: string): Promise<readonly string[]> {
    const names: string[] = [];
    for (let token = ''; ; ) {
      const more = token === '' ? {} : { 'continuation-token': token };
      const query = { 'list-type': '2', prefix: this.settings.prefix + prefix, ...more };
      const page = (await this.call({ method: 'GET', key: '', query }))?.toString() ?? '';
      for (const key of textsOf(page, 'Key')) names.push(key.slice(this.settings.prefix.length));
      const [next] = textsOf(page, 'NextContinuationToken');
      if (next === undefined) return names.sort();
      token = next;
    }
  }

  async remove(name: string): Promise<void> {
    await this.call({ method: 'DELETE', key: this.settings.prefix + name });
  }

  /** Undefined when there is no such object. All calls may be repeated. */
  private async call(request: S3Request): Promise<Buffer | undefined> {
    this.region ??= resolveRegion();
    const region = await this.region;
    const base = baseOf({ ...this.settings, region });
    let hasReloadedKeys = false;
    for (let attempt = 1; ; attempt++) {
      const { status, body, why } = await this.ask(request, base, region);
      if (KEYS_OVER.test(why) && !hasReloadedKeys) {
        hasReloadedKeys = true;
        this.credentials.forget();
        continue;
      }
      if (status >= 200 && status < 300) return body;
      const isMissing = status === NOT_FOUND && !why.includes('NoSuchBucket');
      if (isMissing && request.key !== '' && request.method !== 'PUT') return undefined;
      const mayPass = status === 0 || status >= SERVER_ERROR || TRANSIENT.test(why);
      if (!mayPass || attempt >= ATTEMPTS)
        throw new Error(`${request.method} ${base.href}${request.key}: ${why}`);
      await pause(this.env, RETRY_MS * 2 ** attempt);
    }
  }

  private async ask(
    request: S3Request,
    base: URL,
    region: string,
  ): Promise<{ readonly status: number; readonly body?: Buffer; readonly why: string }> {
    const keys = await this.credentials.keys();
    const { url, headers } = signed(request, base, { region, ...keys }, this.env.wallMs());
    const { method, body } = request;
    try {
      const signal = AbortSignal.timeout(ANSWER_MS_MAX);
      const answer = await fetch(url, {
        method,
        headers,
        signal,
        ...(body && { body: new Uint8Array(body) }),
      });
      const bytes = Buffer.from(await answer.arrayBuffer());
      if (answer.ok) return { status: answer.status, body: bytes, why: '' };
      return { status: answer.status, why: explainFailure(answer, bytes.toString(), region) };
    } catch (error) {
      const { message, cause } = error as Error;
      return { status: 0, why: cause instanceof Error ? cause.message : message };
    }
  }
}

/** The status, S3's error code and message, and the bucket's region if the request went to another one. */
function explainFailure({ status, headers }: Response, xml: string, region: string): string {
  const [code, message, namedRegion] = ['Code', 'Message', 'Region'].map((name) => textsOf(xml, name)[0]);
  const bucketRegion = headers.get('x-amz-bucket-region') ?? namedRegion ?? region;
  const advice =
    bucketRegion === region
      ? ''
      : ` (the bucket is in ${bucketRegion}, not in ${region}: set AWS_REGION=${bucketRegion})`;
  return `${status}${code ? ` ${code}` : ''}${message ? `: ${message}` : ''}${advice}`;
}

/** The URL of the bucket. A certificate for `*.s3...` doesn't cover a bucket with dots in its name. */
export function baseOf({
  bucket,
  endpoint,
  region,
}: Pick<S3Settings, 'bucket' | 'endpoint'> & { readonly region: string }): URL {
  if (endpoint !== undefined) return new URL(`${endpoint.replace(/\/+$/, '')}/${bucket}/`);
  const host = `s3.${region}.${region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'}`;
  return new URL(bucket.includes('.') ? `https://${host}/${bucket}/` : `https://${bucket}.${host}/`);
}
