/**
 * Starts and stops a standalone placement manager (PM) process, which consists of a data directory, a
 * metadata store and the PM server.
 *
 * Operator errors, such as a port in use, an unwritable directory or an invalid option, fail the start with a
 * one-line error. PM waits out temporary faults, such as an unreachable etcd.
 */

import { renewCertificate, startCertificateRenewal } from '../join/certificate-renewal.js';
import { requireFreePort } from '../rpc/net/port-check.js';
import {
  loadSecurityFromSettings,
  requireAdminToken,
  requireSafeListen,
  type Security,
} from '../rpc/security/credentials.js';
import { watchSecretFiles } from '../rpc/security/secret-files.js';
import { announcePmAddress } from '../rpc/services/topology-service.js';
import { rejectIfDirectoryLocked } from '../runtime/directory-lock.js';
import { silentLog } from '../runtime/env.js';
import { openProcessDirectory, type ProcessDirectory, waitForStopSignal } from '../runtime/process.js';
import { systemEnv } from '../runtime/system-env.js';
import type { PmConfig } from './config.js';
import { type Pm, startPmServer } from './server.js';
import { openStore } from './stores/open.js';

/** Starts PM, and resolves once its ports are open. */
export async function startPm(config: PmConfig, notes: readonly string[] = []): Promise<Pm> {
  await renewCertificate(config, systemEnv(silentLog).wallMs());
  const security = loadSecurityFromSettings(config);
  const { dataDir, host, port, logTo, logLevel } = config;
  // Run these checks before opening the data directory.
  await rejectIfDirectoryLocked(dataDir);
  requireSafeListen(security, host, "PM's gRPC port");
  requireAdminToken(config);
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

/**
 * Runs PM until SIGTERM or SIGINT. A second signal aborts the graceful shutdown. `notes` are configuration
 * warnings to write to the log.
 */
export async function runPm(config: PmConfig, notes: readonly string[] = []): Promise<void> {
  // Install the signal handlers first, so that a signal during startup does not leave a pid file behind.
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
