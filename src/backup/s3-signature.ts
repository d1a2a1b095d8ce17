/** AWS' signature of a call, version 4. Pure. */
import { createHash, createHmac } from 'node:crypto';

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** Name of the object in the bucket. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
}

export interface Credentials {
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** Escapes as RFC 3986 says; `encodeURIComponent` leaves some characters out. */
function escaped(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');
const hmac = (key: string | Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** The call's URL and headers, valid for some minutes. */
export function signed(
  { method, key, query = {}, body = Buffer.alloc(0) }: S3Request,
  base: URL,
  settings: Credentials,
  nowMs: number,
): { readonly url: string; readonly headers: Readonly<Record<string, string>> } {
  const { region, accessKeyId, secretAccessKey, sessionToken } = settings;
  const path = base.pathname + key.split('/').map(escaped).join('/');
  const search = Object.entries(query)
    .map(([name, value]) => `${escaped(name)}=${escaped(value)}`)
    .sort()
    .join('&');
  const at = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const day = at.slice(0, 8);
  const headers: Record<string, string> = {
    host: base.host,
    'x-amz-content-sha256': sha256(body),
    'x-amz-date': at,
    // Buckets with Object Lock refuse writes without a checksum.
    ...(method === 'PUT' && { 'content-md5': createHash('md5').update(body).digest('base64') }),
    ...(sessionToken !== undefined && { 'x-amz-security-token': sessionToken }),
  };
  const names = Object.keys(headers).sort();
  const listed = names.map((name) => `${name}:${headers[name]}\n`).join('');
  const request = [method, path, search, listed, names.join(';'), headers['x-amz-content-sha256']].join('\n');
  const scope = `${day}/${region}/s3/aws4_request`;
  const toSign = ['AWS4-HMAC-SHA256', at, scope, sha256(request)].join('\n');
  const signingKey = [region, 's3', 'aws4_request'].reduce<Buffer>(hmac, hmac(`AWS4${secretAccessKey}`, day));
  const signature = hmac(signingKey, toSign).toString('hex');
  const credential = `Credential=${accessKeyId}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
  const { host: _, ...sent } = headers;
  return {
    url: `${base.origin}${path}${search === '' ? '' : `?${search}`}`,
    headers: { ...sent, authorization: `AWS4-HMAC-SHA256 ${credential}` },
  };
}
