/**
 * The standard gRPC health service of the placement manager (PM), which reports the same state as `/readyz`.
 * The reference implementation must be notified of every change, whereas readiness is computed on demand.
 */
import { type Server, type ServerWritableStream, type sendUnaryData, status } from '@grpc/grpc-js';
import { service } from 'grpc-health-check';
import type { Env, Timer } from '../../runtime/env.js';

interface HealthRequest {
  readonly service: string;
}

const WATCH_INTERVAL_MS = 500;

/** Reports on `serviceNames`, and on the server as a whole under the empty name. */
export function serveGrpcHealth(
  server: Server,
  env: Pick<Env, 'after'>,
  serviceNames: readonly string[],
  isReady: () => boolean,
): void {
  const names = ['', ...serviceNames];
  const statusOf = (name: string): string => {
    if (!names.includes(name)) return 'SERVICE_UNKNOWN';
    return isReady() ? 'SERVING' : 'NOT_SERVING';
  };
  server.addService(service, {
    check: ({ request }: { readonly request: HealthRequest }, callback: sendUnaryData<object>) => {
      if (names.includes(request.service)) callback(null, { status: statusOf(request.service) });
      else
        callback({ code: status.NOT_FOUND, details: `Health status unknown for service ${request.service}` });
    },
    list: (_call: unknown, callback: sendUnaryData<object>) =>
      callback(null, {
        statuses: Object.fromEntries(names.map((name) => [name, { status: statusOf(name) }])),
      }),
    watch: (call: ServerWritableStream<HealthRequest, object>) => {
      let timer: Timer | undefined;
      const poll = (previous: string): void => {
        if (call.cancelled) return;
        const current = statusOf(call.request.service);
        if (current !== previous) call.write({ status: current });
        timer = env.after(WATCH_INTERVAL_MS, () => poll(current));
      };
      call.on('cancelled', () => timer?.cancel());
      poll('');
    },
  });
}
