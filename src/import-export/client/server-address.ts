/**
 * A server's address and the login for it, as redis-cli takes them: `redis://user:password@host:port/database`, `rediss://` for TLS, or
 * `host:port`. Messages show it without the password.
 */
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  /** PEM files: the authority that signed the server's certificate, where the system doesn't know it, and the client's certificate and key. */
  readonly tls?: { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer };
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** A number, or a table's name. */
  readonly database: string | undefined;
  /** Reads the credentials from their files again. It is called for each connection: a live import may outlast a password or a certificate. */
  readonly reload?: () => Pick<ServerAddress, 'tls' | 'password'>;
}

/** Returns the address with the current content of its credential files, or unchanged while these are unusable. */
export function withCurrentCredentials(address: ServerAddress): ServerAddress {
  try {
    return { ...address, ...address.reload?.() };
  } catch {
    return address;
  }
}

const DEFAULT_PORT = 6379;
const URL_SYNTAX = 'redis://user:password@host:port/database, or rediss:// for TLS';

export function isServerUrl(text: string): boolean {
  return /^rediss?:\/\//i.test(text);
}

export function parseAddress(text: string): ServerAddress {
  const url = tryParseUrl(isServerUrl(text) ? text : `redis://${text}`);
  if (url === undefined || url.hostname === '' || url.search !== '' || url.hash !== '')
    throw new Error(`${redactCredentials(text)} is not a valid server address, expected ${URL_SYNTAX}`);
  return {
    host: url.hostname.replace(/^\[|\]$/g, ''),
    port: url.port === '' ? DEFAULT_PORT : Number(url.port),
    isTls: url.protocol === 'rediss:',
    user: decodeComponent(url.username),
    password: decodeComponent(url.password),
    database: decodeComponent(url.pathname.slice(1)),
  };
}

function tryParseUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

function decodeComponent(part: string): string | undefined {
  if (part === '') return undefined;
  try {
    return decodeURIComponent(part);
  } catch {
    throw new Error(
      'the address contains a % that is not followed by two hex digits: encode a literal % as %25',
    );
  }
}

/** The text without what stands before the last @, which may be a secret. */
function redactCredentials(text: string): string {
  return JSON.stringify(text.replace(/^(rediss?:\/\/)?.*@/i, '$1'));
}

export function formatAddress({ host, port }: Pick<ServerAddress, 'host' | 'port'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
