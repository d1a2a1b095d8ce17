/**
 * The HTTP server for monitoring, used by both nodes and the placement manager. It serves `/metrics` for
 * Prometheus, and `/healthz` and `/readyz` as liveness and readiness probes. The probes return 200 or 503,
 * with the reasons as JSON.
 *
 * It binds to the configured address, which is loopback by default. If a certificate is available, the same
 * port also accepts HTTPS.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Registry } from 'prom-client';
import { acceptTls, type ServerCertificate } from './same-port-tls.js';

export interface ProbeResult {
  readonly ok: boolean;
  /** The reasons for a failure. A successful probe may also report details here. */
  readonly reasons: readonly string[];
}

export interface OpsHttpOptions {
  readonly host: string;
  /** 0 selects any free port. */
  readonly port: number;
  readonly metrics: Registry;
  /** The liveness probe. It fails if the process should be restarted. */
  health(): ProbeResult;
  /** The readiness probe. It fails if the process should not receive traffic right now. */
  ready(): ProbeResult;
  /** Returns the current certificate. If it is absent, only plain HTTP is served. */
  readonly certificate?: (() => ServerCertificate) | undefined;
  /** Serves additional paths on this port. Returns false if it does not handle the request. */
  handleExtra?(request: IncomingMessage, response: ServerResponse): boolean;
}

export interface OpsHttp {
  readonly port: number;
  close(): Promise<void>;
}

const REQUEST_TIMEOUT_MS = 10_000;
const CONNECTIONS_MAX = 128;

/** Starts the server. Rejects if it cannot listen on the port. */
export async function startOpsHttp(options: OpsHttpOptions): Promise<OpsHttp> {
  const server = createServer((request, response) => void handleRequest(options, request, response));
  server.requestTimeout = REQUEST_TIMEOUT_MS;
  server.maxConnections = CONNECTIONS_MAX;
  const closeSockets = options.certificate && acceptTls(server, options.certificate);
  await listen(server, options);
  return {
    port: (server.address() as AddressInfo).port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
        closeSockets?.();
      }),
  };
}

function listen(server: Server, options: OpsHttpOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(options.port, options.host, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

async function handleRequest(
  options: OpsHttpOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (options.handleExtra?.(request, response)) return;
  if (request.method !== 'GET' && request.method !== 'HEAD')
    return send(response, 405, 'text/plain', 'GET only\n');
  switch ((request.url ?? '/').split('?')[0]) {
    case '/metrics':
      return sendMetrics(options.metrics, response);
    case '/healthz':
      return sendProbeResult(response, options.health());
    case '/readyz':
      return sendProbeResult(response, options.ready());
    default:
      return send(response, 404, 'text/plain', '/metrics, /healthz, /readyz\n');
  }
}

async function sendMetrics(metrics: Registry, response: ServerResponse): Promise<void> {
  try {
    send(response, 200, metrics.contentType, await metrics.metrics());
  } catch (error) {
    send(response, 500, 'text/plain', `${String(error)}\n`);
  }
}

function sendProbeResult(response: ServerResponse, result: ProbeResult): void {
  const body = JSON.stringify({ status: result.ok ? 'ok' : 'unavailable', reasons: result.reasons });
  send(response, result.ok ? 200 : 503, 'application/json', `${body}\n`);
}

function send(response: ServerResponse, status: number, contentType: string, body: string): void {
  response.writeHead(status, { 'content-type': contentType, 'content-length': Buffer.byteLength(body) });
  response.end(body);
}
