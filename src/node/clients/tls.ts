/**
 * TLS for clients: certificate and key as the configuration names them, read once at the start.
 */
import type { ShownCertificate } from '../../rpc/tls-beside.js';
import { readPemFile } from '../../written-by-people.js';
import type { NodeConfig } from '../world/config.js';

/** Undefined: clients speak plain text. Throws an Error with a one-line message. */
export function clientTls(
  config: Pick<NodeConfig, 'respTlsCertFile' | 'respTlsKeyFile'>,
): ShownCertificate | undefined {
  const { respTlsCertFile, respTlsKeyFile } = config;
  if (respTlsCertFile === undefined && respTlsKeyFile === undefined) return undefined;
  if (respTlsCertFile === undefined || respTlsKeyFile === undefined) {
    throw new Error('resp-tls-cert-file and resp-tls-key-file go together: set both or none');
  }
  try {
    return { cert: readPemFile(respTlsCertFile), key: readPemFile(respTlsKeyFile) };
  } catch (why) {
    throw new Error(`resp-tls: ${(why as Error).message}`);
  }
}
