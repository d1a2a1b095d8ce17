/**
 * Access to the board, by the same rule as for the admin API: where that requires the cluster token, the board asks for it once, and keeps a session
 * in memory. Each request checks that the token is still valid.
 *
 * A browser lets other sites' pages send requests here. The defences are:
 *   Host       where no login is needed, only loopback names are answered, against DNS rebinding. Where one is needed, the browser sends the
 *              cookie only to the host name that set it.
 *   Origin     a request that changes something must come from a page of this origin, with a CSRF token that only such a page can have read.
 *   cookie     it is SameSite=Strict and HttpOnly. A cookie that was set over TLS is never sent without TLS.
 */
import { TLSSocket } from 'node:tls';
import { Metadata } from '@grpc/grpc-js';
import { isLoopback, type Security } from '../../rpc/security/credentials.js';
import type { SessionView } from './wire.js';

export interface SessionsOptions {
  readonly security: Pick<Security, 'isAuthorized'>;
  readonly needsLogin: boolean;
  readonly monotonicMs: () => number;
  /** Makes a new secret that is hard to guess. */
  readonly generateSecret: () => string;
  /** Part of the cookie's name, since browsers send a cookie to all ports of a machine. */
  readonly port: () => number;
}

export interface Session {
  /** The CSRF token, which must come with every request that changes something. */
  readonly token: string;
  /** Credentials for the admin API. */
  readonly metadata: Metadata;
}

/** The headers that matter here. */
export interface RequestHead {
  readonly method?: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly socket?: object;
}

export const TOKEN_HEADER = 'x-talus-board';
const SESSIONS_MAX = 1000;
const IDLE_MS_MAX = 12 * 3_600_000;
const NO_TOKEN_MESSAGE =
  'the dashboard requires cluster-token-file: this PM authenticates clients only by certificate, and the dashboard does not support client certificates';

export class Sessions {
  /** Sorted by their last use, the latest last. */
  private readonly sessions = new Map<string, Session & { lastUsedMs: number }>();
  /** The session of clients that have not logged in. */
  private readonly anonymous: Session;

  constructor(private readonly options: SessionsOptions) {
    this.anonymous = { token: options.generateSecret(), metadata: new Metadata() };
  }

  /** Why the request is refused, with or without a login; undefined: it isn't. */
  rejectionReason(head: RequestHead): string | undefined {
    const host = getHeader(head, 'host') ?? '';
    const name = host.replace(/:\d*$/, '');
    if (!this.options.needsLogin && !isLoopback(name))
      return `the dashboard accepts only local requests: use localhost instead of ${JSON.stringify(name)}`;
    if (head.method === 'GET' || head.method === 'HEAD') return undefined;
    const origin = getHeader(head, 'origin');
    if (origin !== `http://${host}` && origin !== `https://${host}`) return 'cross-origin request rejected';
    const { token } = this.find(head) ?? this.anonymous;
    return getHeader(head, TOKEN_HEADER) === token ? undefined : 'invalid CSRF token: reload the page';
  }

  /** The request's session; undefined if the user has to log in first. */
  find(head: RequestHead): Session | undefined {
    if (!this.options.needsLogin) return this.anonymous;
    const id = this.sessionId(head);
    const session = this.sessions.get(id);
    if (session === undefined) return undefined;
    const nowMs = this.options.monotonicMs();
    this.sessions.delete(id);
    if (nowMs - session.lastUsedMs > IDLE_MS_MAX || !this.options.security.isAuthorized(session.metadata))
      return undefined;
    session.lastUsedMs = nowMs;
    this.sessions.set(id, session);
    return session;
  }

  view(head: RequestHead): SessionView {
    const { needsLogin } = this.options;
    const session = this.find(head);
    return {
      needsLogin,
      isLoggedIn: session !== undefined,
      token: (session ?? this.anonymous).token,
      trouble: needsLogin && this.hasNoClusterToken() ? NO_TOKEN_MESSAGE : '',
    };
  }

  /** Returns the cookie to set; undefined if the token is wrong. */
  logIn(head: RequestHead, clusterToken: string): string | undefined {
    const metadata = tokenMetadata(clusterToken);
    if (metadata === undefined || this.hasNoClusterToken() || !this.options.security.isAuthorized(metadata))
      return undefined;
    const id = this.options.generateSecret();
    this.sessions.set(id, {
      token: this.options.generateSecret(),
      metadata,
      lastUsedMs: this.options.monotonicMs(),
    });
    if (this.sessions.size > SESSIONS_MAX) this.sessions.delete(this.sessions.keys().next().value!);
    return this.cookie(head, id);
  }

  logOut(head: RequestHead): string {
    this.sessions.delete(this.sessionId(head));
    return `${this.cookie(head, '')}; Max-Age=0`;
  }

  /** True when the cluster has no token: every caller is admitted then, which only client certificates make safe. */
  private hasNoClusterToken(): boolean {
    return this.options.security.isAuthorized(new Metadata());
  }

  private cookie(head: RequestHead, id: string): string {
    return `${this.cookieName(head)}=${id}; Path=/board; HttpOnly; SameSite=Strict${isOverTls(head) ? '; Secure' : ''}`;
  }

  /** Browsers let no page without TLS replace a secure cookie, so the secure and the plain cookie have different names. */
  private cookieName(head: RequestHead): string {
    return `${isOverTls(head) ? '__Secure-' : ''}talus-board-${this.options.port()}`;
  }

  private sessionId(head: RequestHead): string {
    const cookies = (getHeader(head, 'cookie') ?? '').split(/; */);
    return cookies.find((cookie) => cookie.startsWith(`${this.cookieName(head)}=`))?.split('=')[1] ?? '';
  }
}

function isOverTls({ socket }: RequestHead): boolean {
  return socket instanceof TLSSocket;
}

function getHeader({ headers }: RequestHead, name: string): string | undefined {
  const value = headers[name];
  return typeof value === 'string' ? value : undefined;
}

/** The token as gRPC metadata; undefined if it is empty or has characters that no token has. */
function tokenMetadata(clusterToken: string): Metadata | undefined {
  if (!/^[\x21-\x7e]+$/.test(clusterToken)) return undefined;
  const metadata = new Metadata();
  metadata.set('authorization', `Bearer ${clusterToken}`);
  return metadata;
}
