/**
 * TLS for client connections: loads the configured certificate and key. The files are reloaded every few
 * seconds, like the cluster's own certificates.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { startClientCertificate } from '../../../join/client-certificate.js';
import type { ServerCertificate } from '../../../rpc/http/same-port-tls.js';
import { pollFile } from '../../../rpc/security/secret-files.js';
import { decodeText, readPemFile } from '../../../runtime/config-parsing.js';
import type { Env } from '../../../runtime/env.js';
import type { NodeConfig } from '../../config/config.js';

type TlsConfig = Pick<NodeConfig, 'respTlsCertFile' | 'respTlsKeyFile'>;

export interface ClientTls {
  /** Returns the certificate for a new connection. The same object is returned until the files change. */
  current(): ServerCertificate;
  /** Stops reloading the files. */
  stop(): void;
}

/** Starts client TLS with the operator's certificate or, with `resp-tls-auto`, with one from the cluster's CA. */
export async function startClientTls(config: NodeConfig, env: Env): Promise<ClientTls | undefined> {
  return (
    watchClientTls(config, env) ?? (config.respTlsAuto ? startClientCertificate(config, env) : undefined)
  );
}

/**
 * Loads the certificate and starts watching its files. Returns undefined if client TLS is not configured.
 * Throws an Error with a one-line message if the configuration is invalid.
 */
export function watchClientTls(config: TlsConfig, env: Env): ClientTls | undefined {
  const { respTlsCertFile: certFile, respTlsKeyFile: keyFile } = config;
  if (certFile === undefined && keyFile === undefined) return undefined;
  if (certFile === undefined || keyFile === undefined)
    throw new Error('resp-tls-cert-file and resp-tls-key-file must be set together');
  let certificate = readCertificate(certFile, keyFile);
  const read = async (file: string): Promise<Buffer> => Buffer.from(decodeText(await readFile(file)));
  const stop = pollFile(env, 'keeping the previous client TLS certificate', certFile, async () => {
    const [cert, key] = await Promise.all([read(certFile), read(keyFile)]);
    if (cert.equals(certificate.cert) && key.equals(certificate.key)) return;
    const parsed = new X509Certificate(cert);
    // This throws while only one of the two files has been replaced.
    createSecureContext({ cert, key });
    if (!parsed.checkPrivateKey(createPrivateKey(key)))
      throw new Error('the key does not match the certificate');
    certificate = { cert, key };
    env.log.info('client TLS certificate changed', { file: certFile, until: parsed.validTo });
  });
  return { current: () => certificate, stop };
}

const fingerprints = new WeakMap<ServerCertificate, string>();

/** Returns the SHA-256 fingerprint of the first certificate in the chain. */
export function fingerprintOf(certificate: ServerCertificate): string {
  return fingerprints.getOrInsertComputed(
    certificate,
    () => new X509Certificate(certificate.cert).fingerprint256,
  );
}

function readCertificate(certFile: string, keyFile: string): ServerCertificate {
  try {
    return { cert: readPemFile(certFile), key: readPemFile(keyFile) };
  } catch (error) {
    throw new Error(`resp-tls: ${(error as Error).message}`);
  }
}
