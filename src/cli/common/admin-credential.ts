/**
 * The admin credential: a directory that lets a workstation administer a cluster for a limited time. It
 * contains neither the CA key, a node's key nor the cluster token.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expandPath } from '../../runtime/config-parsing.js';

export function credentialPaths(directory: string) {
  return {
    ca: join(directory, 'ca.pem'),
    /** The client certificate and its key. */
    certificate: join(directory, 'admin.pem'),
    token: join(directory, 'token'),
    /** The addresses of the placement managers, one per line. */
    pm: join(directory, 'pm'),
  } as const;
}

/** Returns the client options that the credential in `directory` stands for. */
export function readCredential(directory: string): Readonly<Record<string, unknown>> {
  const { ca, certificate, token, pm } = credentialPaths(expandPath(directory));
  let addresses: string[];
  try {
    addresses = readFileSync(pm, 'utf8').trim().split(/\s+/);
  } catch (error) {
    throw new Error(
      `credential: cannot read ${pm} (${(error as NodeJS.ErrnoException).code}); expected a directory created by \`talus ca issue-admin\``,
    );
  }
  return {
    pm: addresses,
    tlsCaFile: ca,
    tlsCertFile: certificate,
    tlsKeyFile: certificate,
    clusterTokenFile: token,
  };
}
