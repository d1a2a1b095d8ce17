/**
 * The port for operations, on nodes and PM alike: /metrics for Prometheus, /healthz and /readyz for programs that restart
 * processes and send them traffic. 200 or 503, with the reasons as JSON.
 *
 * HTTP, and with a certificate HTTPS beside it; it binds to the configured address, loopback by default.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Registry } from 'prom-client';
import { acceptTls, type ServerCertificate } from './same-port-tls.js';

export interface ProbeResult {
  readonly ok: boolean;
  /** What is wrong; may also give details when nothing is. */
  readonly reasons: readonly string[];
}

export interface OpsHttpOptions {
  readonly host: string;
  /** 0: any free one. */
  readonly port: number;
  readonly metrics: Registry;
  /** False when the process should be restarted. */
  health(): ProbeResult;
  /** False when the process should get no traffic now. */
  ready(): ProbeResult;
  /** The present certificate. Absent: plain HTTP only. */
  readonly certificate?: (() => ServerCertificate) | undefined;
  /** Serves other pages of this port; false when the request is for none of them. */
  handleExtra?(request: IncomingMessage, response: ServerResponse): boolean;
}

export interface OpsHttp {
  readonly port: number;
  close(): Promise<void>;
}

const REQUEST_TIMEOUT_MS = 10_000;
const CONNECTIONS_MAX = 128;

/** Rejects when the port cannot be listened on. */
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
