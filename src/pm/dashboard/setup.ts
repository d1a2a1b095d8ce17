/**
 * The board put together for one PM: its address, its access control, and the admin API behind it.
 */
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
  /** The admin API: how its calls are served, their definition and their handlers. */
  readonly calls: CallDispatcher;
  readonly service: ServiceDefinition;
  readonly handlers: UntypedServiceImplementation;
  readonly tokenRequired: boolean;
}

export interface DashboardSite {
  readonly dashboard: Dashboard;
  readonly http: DashboardHttp;
  /** The admin API's handlers, with the board's own calls added. */
  readonly handlers: UntypedServiceImplementation;
  /** The port that was bound; set before the first request. */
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
  const url = (): string => `http://${hostPort(host, site.httpPort)}/board/`;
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
    // Where gRPC asks for certificates, the token stands in for them: a browser shows none here.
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
