/** The parts of `talus init` and `talus join` that concern client TLS and rotated CAs. */
import { existsSync, readFileSync } from 'node:fs';
import { caFingerprint, splitCertificates } from '../../join/certificate-authority.js';
import { caHistoryFile } from '../../join/credential-files.js';
import type { JoinResponse } from '../../join/join-wire.js';
import { type NodeConfig, TLS_NAME_PATTERN } from '../../node/config/config.js';
import { shellQuote } from '../common/shell-quote.js';
import { writePrivateFile } from './config-file.js';

export interface ClientTlsSettings {
  readonly 'resp-tls-auto'?: true;
  readonly 'resp-tls-names'?: readonly string[];
}

/** Returns the settings for the value of `--client-tls [names]`. */
export function clientTlsSettings(option: string | true | undefined): ClientTlsSettings {
  if (option === undefined) return {};
  const names = option === true || option === '' ? [] : option.split(',').map((name) => name.trim());
  const invalid = names.find((name) => !TLS_NAME_PATTERN.test(name));
  if (invalid !== undefined)
    throw new Error(
      `client-tls: ${JSON.stringify(invalid)} is not valid, expected a host name or an IP address`,
    );
  return { 'resp-tls-auto': true, ...(names.length > 0 && { 'resp-tls-names': names }) };
}

/** Stores the CA history that a joining node received, and returns the settings that it inherits. */
export async function inheritTrust(caFile: string, response: JoinResponse): Promise<ClientTlsSettings> {
  const { authorityHistory, clientTls, clientTlsNames } = response;
  if (authorityHistory !== '')
    await writePrivateFile({ path: caHistoryFile(caFile), text: authorityHistory });
  return clientTlsSettings(clientTls ? clientTlsNames.join() : undefined);
}

/**
 * Returns true if the fingerprint belongs to the node's current CA or to a retired one. The `talus join`
 * command that created a node therefore still restarts it after a rotation.
 */
export function isOwnCa(caFile: string, fingerprint: Buffer): boolean {
  return [caFile, caHistoryFile(caFile)]
    .filter((file) => existsSync(file))
    .flatMap((file) => splitCertificates(readFileSync(file, 'utf8')))
    .some(({ raw }) => caFingerprint(raw).equals(fingerprint));
}

/** Returns the options that redis-cli needs for the node's client port, with a leading space. */
export function redisCliTlsOptions({ respTlsAuto, respTlsCertFile, tlsCaFile }: NodeConfig): string {
  if (respTlsCertFile !== undefined) return ' --tls';
  return respTlsAuto ? ` --tls --cacert ${shellQuote(tlsCaFile ?? '')}` : '';
}
