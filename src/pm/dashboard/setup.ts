/** Sets up the dashboard for one PM: its URL, its access control, and its connection to the admin API. */
import { randomBytes } from 'node:crypto';
import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import { reachableHost } from '../../rpc/placement/manager-addresses.js';
import { hostPort, type Security } from '../../rpc/security/credentials.js';
import type { Env } from '../../runtime/env.js';
import type { PmConfig } from '../config.js';
import type { Leadership } from '../leadership.js';
import type { Manager } from '../manager.js';
import { type CallDispatcher, READ } from '../services/call-dispatcher.js';
import { AdminCalls } from './admin-calls.js';
import { buildActivity } from './current-activity.js';
import { Dashboard } from './dashboard.js';
import { DashboardHttp } from './http.js';
import { Sessions } from './sessions.js';

export interface DashboardSiteOptions {
  readonly config: Pick<PmConfig, 'host' | 'advertise' | 'tlsCertFile'>;
  readonly env: Env;
  readonly security: Security;
  readonly manager: Manager;
  readonly leadership: Leadership;
  /**
   * The admin API: `calls` wraps its handlers, `service` is its gRPC definition, and `handlers` implements
   * it.
   */
  readonly calls: CallDispatcher;
  readonly service: ServiceDefinition;
  readonly handlers: UntypedServiceImplementation;
  readonly tokenRequired: boolean;
}

export interface DashboardSite {
  readonly dashboard: Dashboard;
  readonly http: DashboardHttp;
  /** The admin API's handlers, plus those of the RPCs that the dashboard implements. */
  readonly handlers: UntypedServiceImplementation;
  /** The bound HTTP port. It is set before the first request arrives. */
  httpPort: number;
}

interface ViewRequest {
  readonly name: string;
  readonly query: string;
}

interface ViewResponse {
  readonly json: string;
}

const SECRET_BYTES = 24;

export function createDashboardSite(options: DashboardSiteOptions): DashboardSite {
  const { config, env, security, manager, leadership, calls, service } = options;
  const host = (config.advertise ?? '').replace(/:\d+$/, '') || reachableHost(config.host);
  const scheme = config.tlsCertFile === undefined ? 'http' : 'https';
  const url = (): string => `${scheme}://${hostPort(host, site.httpPort)}/board/`;
  const handlers = {
    ...options.handlers,
    GetBoard: calls.unary('GetBoard', READ, () => ({ url: url() })),
    GetBoardView: calls.unary(
      'GetBoardView',
      READ,
      ({ name, query }: ViewRequest): ViewResponse => ({ json: dashboard.localView(name, query) }),
    ),
    GetActivity: calls.unary('GetActivity', READ, ({ rowsMax }: { readonly rowsMax: number }) =>
      buildActivity(manager, dashboard.history, { monotonicMs: env.monotonicMs() }, rowsMax),
    ),
  };
  const dashboard = new Dashboard({
    env,
    manager,
    leadership,
    admin: new AdminCalls(service, handlers),
    url,
  });
  const sessions = new Sessions({
    security,
    // If gRPC requires client certificates, the dashboard requires the token instead, because browsers
    // present no certificate on this port.
    needsLogin: options.tokenRequired || config.tlsCertFile !== undefined,
    monotonicMs: () => env.monotonicMs(),
    generateSecret: () => randomBytes(SECRET_BYTES).toString('base64url'),
    port: () => site.httpPort,
  });
  const site: DashboardSite = {
    dashboard,
    http: new DashboardHttp(dashboard, sessions, env),
    handlers,
    httpPort: 0,
  };
  return site;
}
