/**
 * Parses a server address and its credentials in the forms that redis-cli accepts:
 * `redis://user:password@host:port/database`, `rediss://` for TLS, or `host:port`. Error messages never
 * include the password.
 */
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  /**
   * PEM contents: the CA that signed the server's certificate, if the system does not trust it, and the
   * client's certificate and key.
   */
  readonly tls?: { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer };
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** A database number or a table name. */
  readonly database: string | undefined;
  /**
   * Rereads the credentials from their files. Called for every connection, because a password or certificate
   * may be rotated during a live import.
   */
  readonly reload?: () => Pick<ServerAddress, 'tls' | 'password'>;
}

/**
 * Returns the address with freshly loaded credentials, or unchanged if the credential files cannot be loaded.
 */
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

/** Quotes the text for an error message, without the part before the last @, which may contain a password. */
function redactCredentials(text: string): string {
  return JSON.stringify(text.replace(/^(rediss?:\/\/)?.*@/i, '$1'));
}

export function formatAddress({ host, port }: Pick<ServerAddress, 'host' | 'port'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
