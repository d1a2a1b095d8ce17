/** One HTTP request and its response. Unlike `fetch`, it sends the caller's buffer without copying it. */
import { request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { request as httpsRequest } from 'node:https';

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** A slow transfer may take any time, but not a silent one. */
const SILENCE_MS_MAX = 20_000;

export function exchange(
  method: string,
  url: string,
  headers: Readonly<Record<string, string>>,
  body?: Buffer,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const request = (url.startsWith('https:') ? httpsRequest : httpRequest)(url, {
      method,
      headers,
      timeout: SILENCE_MS_MAX,
    });
    request.on('timeout', () =>
      request.destroy(new Error(`no response for ${SILENCE_MS_MAX / 1000} seconds`)),
    );
    request.on('error', reject);
    request.on('response', (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
      response.on('end', () => {
        // A server may refuse an upload before it has received all of it.
        if (!request.writableFinished) request.destroy();
        resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(chunks) });
      });
    });
    request.end(body);
  });
}
