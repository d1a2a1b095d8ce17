/**
 * HTTP layer of the dashboard. It serves static files, views and actions under `/board/` on PM's HTTP port:
 *
 * - `GET /board/`, `/board/board.js`, `/board/board.css`: the web app, built into dist/board. These contain
 *   no data and need no login.
 * - `GET /board/api/session`: whether the user must log in.
 * - `POST /board/api/login` and `/board/api/logout`.
 * - `GET /board/api/<view>`: a view, as JSON.
 * - `POST /board/api/keys`, `/board/api/value` and `/board/api/do/<method>`: JSON request and response.
 *
 * GET requests have no side effects. Other sites cannot read responses, because no CORS header allows it, and
 * cannot embed the page in a frame.
 */
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import { HttpError } from './admin-calls.js';
import type { Dashboard } from './dashboard.js';
import type { Sessions } from './sessions.js';
import type { ErrorResponse } from './wire.js';

const BODY_BYTES_MAX = 64 * 1024;
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  'index.html': 'text/html; charset=utf-8',
  'board.js': 'text/javascript; charset=utf-8',
  'board.css': 'text/css; charset=utf-8',
  'licenses.txt': 'text/plain; charset=utf-8',
};
const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: string | Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

export class DashboardHttp {
  private readonly files = new Map<string, Buffer>();

  constructor(
    private readonly dashboard: Dashboard,
    private readonly sessions: Sessions,
    private readonly env: Pick<Env, 'log'>,
  ) {}

  /** Handles the request and returns true if its path belongs to the dashboard. Returns false otherwise. */
  tryHandle(request: IncomingMessage, response: ServerResponse): boolean {
    const [pathname = '', query = ''] = (request.url ?? '/').split('?', 2);
    if (pathname === '/' || pathname === '/board') {
      send(response, { status: 302, type: 'text/plain', body: '', headers: { location: '/board/' } });
      return true;
    }
    if (!pathname.startsWith('/board/')) return false;
    void this.route(request, pathname.slice('/board/'.length), query)
      .catch((error: unknown) => this.errorResponse(error))
      .then((result) => send(response, result));
    return true;
  }

  private async route(request: IncomingMessage, path: string, query: string): Promise<HttpResponse> {
    const rejection = this.sessions.rejectionReason(request);
    if (rejection !== undefined) throw new HttpError(403, rejection);
    const isGet = request.method === 'GET' || request.method === 'HEAD';
    if (!path.startsWith('api/')) return this.serveFile(path === '' ? 'index.html' : path);
    const name = path.slice('api/'.length);
    if (isGet && name === 'session') return json(this.sessions.view(request));
    if (!isGet && name === 'login') return this.logIn(request, await readJsonBody(request));
    if (!isGet && name === 'logout')
      return { ...json({}), headers: { 'set-cookie': this.sessions.logOut(request) } };
    const session = this.sessions.find(request);
    if (session === undefined) throw new HttpError(401, 'not logged in: log in with the cluster token');
    if (isGet)
      return { status: 200, type: 'application/json', body: await this.dashboard.view(name, query, session) };
    return json(await this.dashboard.handlePost(name, await readJsonBody(request), session));
  }

  private logIn(head: IncomingMessage, request: { readonly clusterToken?: unknown }): HttpResponse {
    const cookie = this.sessions.logIn(head, String(request.clusterToken ?? ''));
    if (cookie === undefined) throw new HttpError(401, 'invalid cluster token');
    return { ...json({}), headers: { 'set-cookie': cookie } };
  }

  private serveFile(name: string): HttpResponse {
    const type = Object.hasOwn(CONTENT_TYPES, name) ? CONTENT_TYPES[name] : undefined;
    if (type === undefined) throw new HttpError(404, 'file not found');
    let body = this.files.get(name);
    if (body === undefined) {
      body = readFileSync(join(packageRoot(), 'dist', 'board', name));
      this.files.set(name, body);
    }
    return { status: 200, type, body };
  }

  private errorResponse(error: unknown): HttpResponse {
    if (error instanceof HttpError) return json({ error: error.message }, error.status);
    if (error instanceof PmError)
      return json({ error: error.message }, error.code === 'NOT_FOUND' ? 404 : 503);
    this.env.log.error('dashboard request failed', {
      why: error instanceof Error ? error.stack : String(error),
    });
    return json({ error: 'internal error; see the PM log' }, 500);
  }
}

function json(body: object | ErrorResponse, status = 200): HttpResponse {
  return { status, type: 'application/json', body: JSON.stringify(body) };
}

function send(response: ServerResponse, { status, type, body, headers }: HttpResponse): void {
  const length = Buffer.byteLength(body);
  response.writeHead(status, { ...HEADERS, 'content-type': type, 'content-length': length, ...headers });
  response.end(body);
}

async function readJsonBody(request: IncomingMessage): Promise<object> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of request) {
      bytes += (chunk as Buffer).length;
      if (bytes > BODY_BYTES_MAX) break;
      chunks.push(chunk as Buffer);
    }
    const body: unknown = JSON.parse(Buffer.concat(chunks).toString());
    if (typeof body === 'object' && body !== null) return body;
  } catch {
    // The body was truncated or is not JSON. Both cases are rejected below.
  }
  const isTooLarge = bytes > BODY_BYTES_MAX;
  throw new HttpError(
    isTooLarge ? 413 : 400,
    `the request body is ${isTooLarge ? 'too large' : 'not a JSON object'}`,
  );
}
