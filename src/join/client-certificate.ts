/**
 * Automatic TLS for Redis clients (`resp-tls-auto`). The node issues itself a server certificate from the
 * cluster's CA, for every name and address by which clients can reach it. The certificate exists only in
 * memory, and is reissued before it expires and whenever the CA or an address changes.
 */
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { ServerCertificate } from '../rpc/http/same-port-tls.js';
import { isWildcard } from '../rpc/placement/manager-addresses.js';
import { pollFile } from '../rpc/security/secret-files.js';
import type { Env } from '../runtime/env.js';
import { crossCertificates } from './ca-history.js';
import { issueServerCertificate, needsRenewal } from './certificate-authority.js';
import {
  type CertificateFiles,
  caHistoryFile,
  credentialFilesMutex,
  hasCaKey,
  readOptionalText,
  readSigningCa,
} from './credential-files.js';

export interface ClientCertificateSettings extends CertificateFiles {
  readonly name: string;
  readonly host: string;
  readonly advertiseHost?: string | undefined;
  readonly respTlsNames?: readonly string[] | undefined;
}

/**
 * Clients keep working until their CA certificate is more than this many rotations old. Some TLS libraries
 * reject longer chains.
 */
const CROSS_CERTIFICATES_MAX = 4;

/** Issues the certificate and keeps it current. Rejects with a one-line error if there is no CA key. */
export async function startClientCertificate(
  settings: ClientCertificateSettings,
  env: Env,
): Promise<{ current(): ServerCertificate; stop(): void }> {
  if (!hasCaKey(settings))
    throw new Error(
      'resp-tls-auto requires the CA key: set tls-ca-key-file, or set resp-tls-cert-file and resp-tls-key-file instead',
    );
  let current: ServerCertificate | undefined;
  let currentInputs = '';
  const refresh = async (): Promise<void> => {
    const [ca, history] = await credentialFilesMutex.run(() =>
      Promise.all([readSigningCa(settings), readOptionalText(caHistoryFile(settings.tlsCaFile))]),
    );
    const names = serverNames(settings);
    const inputs = [ca.certificate, history, names].join();
    if (current !== undefined && inputs === currentInputs && !needsRenewal(current.cert, env.wallMs()))
      return;
    const { certificate, key } = await issueServerCertificate(ca, settings.name, names, env.wallMs());
    const chain = crossCertificates(history).slice(-CROSS_CERTIFICATES_MAX).reverse();
    current = { cert: Buffer.from(certificate + chain.join('')), key: Buffer.from(key) };
    currentInputs = inputs;
    env.log.info('issued a client TLS certificate', { names: names.join(' ') });
  };
  await refresh();
  const stop = pollFile(env, 'cannot renew the client TLS certificate', settings.tlsCaKeyFile, refresh);
  return { current: () => current!, stop };
}

function serverNames({ host, advertiseHost = host, respTlsNames = [] }: ClientCertificateSettings): string[] {
  const addresses = Object.values(networkInterfaces())
    .flatMap((entries = []) => entries.map(({ address }) => address))
    .filter((address) => !address.startsWith('fe80:'))
    .sort();
  const names = [...respTlsNames, advertiseHost, host, hostname(), 'localhost', '127.0.0.1', ...addresses]
    .map((name) => name.replace(/^\[|(%\w+)?\]?$/g, ''))
    .filter((name) => (isIP(name) === 0 ? /^[\w*.-]+$/.test(name) : !isWildcard(name)));
  return [...new Set(names)];
}
