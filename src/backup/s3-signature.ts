/** AWS Signature Version 4 (SigV4) for S3 requests. */
import { createHash, createHmac } from 'node:crypto';
import type { ByteRange } from './store.js';

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The object's key in the bucket. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
  readonly range?: ByteRange | undefined;
}

export interface Credentials {
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/**
 * Percent-encodes text according to RFC 3986, including the characters that `encodeURIComponent` leaves
 * unescaped.
 */
function uriEncode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');
const hmac = (key: string | Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** Returns the URL and signed headers for a request. The signature is valid for a few minutes. */
export function signRequest(
  { method, key, query = {}, body = Buffer.alloc(0) }: S3Request,
  base: URL,
  credentials: Credentials,
  nowMs: number,
): { readonly url: string; readonly headers: Readonly<Record<string, string>> } {
  const { region, accessKeyId, secretAccessKey, sessionToken } = credentials;
  const path = base.pathname + key.split('/').map(uriEncode).join('/');
  const search = Object.entries(query)
    .map(([name, value]) => `${uriEncode(name)}=${uriEncode(value)}`)
    .sort()
    .join('&');
  const timestamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const day = timestamp.slice(0, 8);
  const headers: Record<string, string> = {
    host: base.host,
    'x-amz-content-sha256': sha256(body),
    'x-amz-date': timestamp,
    // Buckets with Object Lock reject writes that have no checksum.
    ...(method === 'PUT' && { 'content-md5': createHash('md5').update(body).digest('base64') }),
    ...(sessionToken !== undefined && { 'x-amz-security-token': sessionToken }),
  };
  const names = Object.keys(headers).sort();
  const canonicalHeaders = names.map((name) => `${name}:${headers[name]}\n`).join('');
  const canonicalRequest = [
    method,
    path,
    search,
    canonicalHeaders,
    names.join(';'),
    headers['x-amz-content-sha256'],
  ].join('\n');
  const scope = `${day}/${region}/s3/aws4_request`;
  const stringToSign = ['AWS4-HMAC-SHA256', timestamp, scope, sha256(canonicalRequest)].join('\n');
  const signingKey = [region, 's3', 'aws4_request'].reduce<Buffer>(hmac, hmac(`AWS4${secretAccessKey}`, day));
  const signature = hmac(signingKey, stringToSign).toString('hex');
  const credential = `Credential=${accessKeyId}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
  const { host: _, ...requestHeaders } = headers;
  return {
    url: `${base.origin}${path}${search === '' ? '' : `?${search}`}`,
    headers: { ...requestHeaders, authorization: `AWS4-HMAC-SHA256 ${credential}` },
  };
}
