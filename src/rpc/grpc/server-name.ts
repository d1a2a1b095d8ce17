/**
 * Keeps IP addresses out of the TLS server name (SNI). grpc-js always sends the dialed host as the server
 * name, but RFC 6066 forbids an IP address there, and Node.js throws on one.
 *
 * grpc-js has no suitable option, because `grpc.ssl_target_name_override` also replaces the name that the
 * certificate is checked against. Without a server name, Node.js checks the certificate against the dialed
 * address.
 */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';

export function withoutAddressAsServerName(credentials: ChannelCredentials): ChannelCredentials {
  const wrapped = Object.create(credentials) as ChannelCredentials;
  wrapped._createSecureConnector = (target, options, callCredentials) => {
    const connector = credentials._createSecureConnector(target, options, callCredentials);
    const { connectionOptions } = connector as { connectionOptions?: ConnectionOptions };
    if (connectionOptions?.servername && isIP(connectionOptions.servername))
      delete connectionOptions.servername;
    return connector;
  };
  return wrapped;
}
