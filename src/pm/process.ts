/**
 * A PM process: its folder and store around the server, and how it starts and stops.
 *
 * What the operator got wrong (a port in use, a folder that cannot be written, a bad option) rejects with an Error of one line. A temporary fault,
 * such as an unreachable etcd, is waited out.
 */

import { renewCertificate, startCertificateRenewal } from '../join/certificate-renewal.js';
import { requireFreePort } from '../rpc/net/port-check.js';
import { loadSecurityFromSettings, requireSafeListen, type Security } from '../rpc/security/credentials.js';
import { watchSecretFiles } from '../rpc/security/secret-files.js';
import { announcePmAddress } from '../rpc/services/topology-service.js';
import { rejectIfDirectoryLocked } from '../runtime/directory-lock.js';
import { silentLog } from '../runtime/env.js';
import { openProcessDirectory, type ProcessDirectory, waitForStopSignal } from '../runtime/process.js';
import { systemEnv } from '../runtime/system-env.js';
import type { PmConfig } from './config.js';
import { type Pm, startPmServer } from './server.js';
import { openStore } from './stores/open.js';

/** Resolves when the ports are open. */
export async function startPm(config: PmConfig, notes: readonly string[] = []): Promise<Pm> {
  await renewCertificate(config, systemEnv(silentLog).wallMs());
  const security = loadSecurityFromSettings(config);
  const { dataDir, host, port, logTo, logLevel } = config;
  // These checks run before the data folder is opened.
  await rejectIfDirectoryLocked(dataDir);
  requireSafeListen(security, host, "PM's gRPC port");
  await requireFreePort('the gRPC port', host, port);
  await requireFreePort('the HTTP port', host, config.httpPort ?? (port === 0 ? 0 : port + 1));
  const directory = await openProcessDirectory({ dataDir, logTo, logLevel, process: 'pm' });
  for (const note of notes) directory.log.warn(note);
  try {
    return await startInDirectory(directory, config, security);
  } catch (error) {
    await directory.close();
    throw error;
  }
}

/** Runs until SIGTERM or SIGINT; a second signal ends the wait for a graceful stop. `notes` on the configuration go into the log. */
export async function runPm(config: PmConfig, notes: readonly string[] = []): Promise<void> {
  // Listen for signals before starting: one that arrives during the start must not leave a pid file behind.
  const stopped = waitForStopSignal();
  const pm = await startPm(config, notes);
  await stopped;
  await pm.close();
}

async function startInDirectory(
  directory: ProcessDirectory,
  config: PmConfig,
  security: Security,
): Promise<Pm> {
  const env = systemEnv(directory.log);
  const store = await openStore(config, env);
  const pm = await startPmServer(config, { store, env, security, sendAddress: announcePmAddress }).catch(
    async (error: unknown) => {
      await store.close();
      throw error;
    },
  );
  const stopWatchingSecrets = watchSecretFiles(config, security, env);
  const stopCertificateRenewal = startCertificateRenewal(config, env);
  env.log.info('PM started', {
    port: pm.port,
    httpPort: pm.httpPort,
    metadata: config.metadata.split(':')[0],
  });
  return {
    ...pm,
    close: async () => {
      env.log.info('PM is shutting down');
      stopCertificateRenewal();
      stopWatchingSecrets();
      await pm.close();
      await directory.close();
    },
  };
}
