/**
 * Authentication and sessions for the dashboard. The dashboard follows the admin API's rule: if the API
 * requires the cluster token, the user logs in with the token once and gets an in-memory session. Every
 * request checks that the token is still valid.
 *
 * Browsers allow pages from other sites to send requests to this port. The defenses are:
 *
 * - Host header: if no login is required, only loopback host names are served, which prevents DNS rebinding.
 *   If a login is required, the browser sends the cookie only to the host name that set it.
 * - Origin header: a modifying request must come from a page of this origin, and must carry a CSRF token that
 *   only such a page can read.
 * - Cookie: it is SameSite=Strict and HttpOnly. A cookie that was set over TLS is never sent without TLS.
 */
import { TLSSocket } from 'node:tls';
import { Metadata } from '@grpc/grpc-js';
import { isLoopback, type Security } from '../../rpc/security/credentials.js';
import type { SessionView } from './wire.js';

export interface SessionsOptions {
  readonly security: Pick<Security, 'isAuthorized'>;
  readonly needsLogin: boolean;
  readonly monotonicMs: () => number;
  /** Generates an unguessable random string. */
  readonly generateSecret: () => string;
  /**
   * Returns the HTTP port. It is part of the cookie's name, because browsers send a cookie to all ports of a
   * host.
   */
  readonly port: () => number;
}

export interface Session {
  /** The CSRF token, which every modifying request must carry. */
  readonly token: string;
  /** Credentials for the admin API. */
  readonly metadata: Metadata;
}

/** The parts of an HTTP request that are needed for access control. */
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
  /** Sessions by ID, least recently used first. */
  private readonly sessions = new Map<string, Session & { lastUsedMs: number }>();
  /** The session shared by all clients that have not logged in. */
  private readonly anonymous: Session;

  constructor(private readonly options: SessionsOptions) {
    this.anonymous = { token: options.generateSecret(), metadata: new Metadata() };
  }

  /**
   * Checks the Host header, the Origin header and the CSRF token. Returns the reason to reject the request,
   * or undefined if it passes. These checks apply whether or not the user is logged in.
   */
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

  /** Returns the request's session, or undefined if the user must log in first. */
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

  /** Creates a session and returns the cookie to set, or undefined if the token is invalid. */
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

  /**
   * Returns true if the cluster has no token. The token check then accepts every caller, which is only safe
   * behind client certificates.
   */
  private hasNoClusterToken(): boolean {
    return this.options.security.isAuthorized(new Metadata());
  }

  private cookie(head: RequestHead, id: string): string {
    return `${this.cookieName(head)}=${id}; Path=/board; HttpOnly; SameSite=Strict${isOverTls(head) ? '; Secure' : ''}`;
  }

  /**
   * Returns the cookie's name. Secure and plain cookies have different names, because browsers do not let a
   * page without TLS replace a secure cookie.
   */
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

/** Returns the token as gRPC metadata, or undefined if it is empty or contains invalid characters. */
function tokenMetadata(clusterToken: string): Metadata | undefined {
  if (!/^[\x21-\x7e]+$/.test(clusterToken)) return undefined;
  const metadata = new Metadata();
  metadata.set('authorization', `Bearer ${clusterToken}`);
  return metadata;
}
