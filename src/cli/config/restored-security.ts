/** Applies the security settings of a backed-up cluster to the one that was restored from it. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SecuritySettings } from '../../cluster/backup-status.js';
import { createCa, issueServerCertificate } from '../../join/certificate-authority.js';
import { readRestored, securityOf } from '../../node/backup/description.js';
import type { NodeConfig } from '../../node/config/config.js';
import type { PlannedFile } from './config-file.js';
import { clientTlsSettings } from './trust-settings.js';

const WARNINGS: Readonly<Record<Exclude<keyof SecuritySettings, 'clientTlsNames'>, string>> = {
  clientTls: 'required TLS from clients, but this one does not: set resp-tls-cert-file or resp-tls-auto',
  ownClientCertificate:
    'had its own certificate for clients: set resp-tls-cert-file and resp-tls-key-file, or have the clients trust the new CA',
  mutualTls:
    'used mutual TLS for its nodes and its admin API, but this one does not: run it with `talus init` if others can use this machine',
  adminTokenRequired:
    'required the cluster token for local admin calls, but this one does not: set admin-token-required',
  sentinelPassword:
    'had a Sentinel password, which backups do not contain: set sentinel-password-file if you use sentinel-port',
  singleInterface: 'listened on one interface, but this one listens on all: set --host',
};

/** An interrupted `talus init` may have moved the node's files up. */
export async function readRestoredSecurity(directory: string): Promise<SecuritySettings | undefined> {
  return ((await readRestored(join(directory, 'node-1'))) ?? (await readRestored(directory)))?.security;
}

/** Prints a warning for each protection that the source had and `config` lacks. */
export function warnIfLessSecure(source: SecuritySettings | undefined, config: NodeConfig): void {
  const current = securityOf(config);
  for (const key of Object.keys(WARNINGS) as (keyof typeof WARNINGS)[])
    if (source?.[key] && !current[key])
      process.stderr.write(`talus: warning: the backed-up cluster ${WARNINGS[key]}\n`);
}

/** Returns the settings for `talus init`. */
export function inheritedSettings(source: SecuritySettings | undefined): object {
  return {
    ...adminSettings(source),
    ...clientTlsSettings(source?.clientTls ? source.clientTlsNames.join() : undefined),
  };
}

function adminSettings(source: SecuritySettings | undefined): object {
  return source?.adminTokenRequired ? { 'admin-token-required': true } : {};
}

/** The initial settings of the processes of `talus start`, and the files that they refer to. */
export interface LocalSecurity {
  readonly pm: object;
  readonly node: object;
  readonly files: readonly PlannedFile[];
}

export function localTlsPaths(directory: string): Readonly<Record<'ca' | 'caKey' | 'server', string>> {
  const path = (name: string): string => join(directory, 'client-tls', name);
  return { ca: path('authority.pem'), caKey: path('authority-key.pem'), server: path('server.pem') };
}

/** A local cluster has no CA, so it gets one for its clients alone. Every start renews the certificate. */
export async function planLocalSecurity(
  directory: string,
  source: SecuritySettings | undefined,
  nowMs: number,
): Promise<LocalSecurity> {
  const pm = adminSettings(source);
  if (!source?.clientTls) return { pm, node: pm, files: [] };
  const paths = localTlsPaths(directory);
  const ca = existsSync(paths.ca)
    ? { certificate: readFileSync(paths.ca, 'utf8'), key: readFileSync(paths.caKey, 'utf8') }
    : await createCa(nowMs);
  const names = [...new Set([...source.clientTlsNames, 'localhost', '127.0.0.1'])];
  const server = await issueServerCertificate(ca, 'localhost', names, nowMs);
  return {
    pm,
    node: {
      ...inheritedSettings(source),
      'resp-tls-auto': undefined,
      'resp-tls-cert-file': paths.server,
      'resp-tls-key-file': paths.server,
    },
    files: [
      { path: paths.caKey, text: ca.key },
      { path: paths.ca, text: ca.certificate },
      { path: paths.server, text: server.key + server.certificate },
    ],
  };
}
