/**
 * Opens the metadata store that the configuration of a standalone placement manager specifies: embedded or
 * etcd.
 */
import { isIP } from 'node:net';
import { join } from 'node:path';
import { readSecretFile } from '../../runtime/config-parsing.js';
import type { Env } from '../../runtime/env.js';
import type { PmConfig } from '../config.js';
import type { MetadataStore } from '../store.js';
import { EmbeddedStore } from './embedded.js';
import { EtcdStore } from './etcd.js';

export async function openStore(config: PmConfig, env: Env): Promise<MetadataStore> {
  if (config.metadata === 'embedded') return EmbeddedStore.open(embeddedDirectory(config), env);
  const { hosts, prefix } = parseEtcdUrl(config.metadata);
  return new EtcdStore({
    hosts,
    prefix,
    env,
    ...(config.etcdUsername === undefined ? {} : { username: config.etcdUsername }),
    ...(config.etcdPassword === undefined ? {} : { password: passwordProvider(config, config.etcdPassword) }),
  });
}

/**
 * Returns a function that rereads the password file, if there is one. If the file is unreadable, the function
 * returns the last known password.
 */
function passwordProvider({ etcdPasswordFile }: PmConfig, initial: string): () => string {
  let password = initial;
  return () => {
    try {
      if (etcdPasswordFile !== undefined) password = readSecretFile(etcdPasswordFile);
    } catch {}
    return password;
  };
}

export function embeddedDirectory({ dataDir }: Pick<PmConfig, 'dataDir'>): string {
  return join(dataDir, 'metadata');
}

/**
 * Parses a URL such as `etcd://a:2379,b:2379/prefix`. The scheme `etcds` selects TLS with publicly signed
 * certificates. The prefix defaults to `/talus/`.
 */
export function parseEtcdUrl(url: string): { readonly hosts: readonly string[]; readonly prefix: string } {
  const [scheme, rest] = url.split('://') as [string, string];
  const slash = rest.indexOf('/');
  const names = slash < 0 ? rest : rest.slice(0, slash);
  const path = slash < 0 ? '' : rest.slice(slash).replace(/\/+$/, '');
  const protocol = scheme === 'etcds' ? 'https' : 'http';
  const addresses = names.split(',');
  // The client sends the host as the TLS server name, and Node.js fails each connection if that is an IP address.
  const numeric = addresses.find((address) => isIP(address.replace(/:\d+$/, '').replace(/[[\]]/g, '')) !== 0);
  if (scheme === 'etcds' && numeric !== undefined)
    throw new Error(`cannot connect to etcd at ${numeric} with TLS: use a host name in an etcds:// URL`);
  return { hosts: addresses.map((address) => `${protocol}://${address}`), prefix: `${path || '/talus'}/` };
}
