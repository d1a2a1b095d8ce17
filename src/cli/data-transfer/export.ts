/** Implements `talus export`, which writes a table to an RDB file that Redis can load. */
import { rmSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { expandPath } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { closeQuietly } from '../../util/closing.js';
import { plural } from '../../util/plural.js';
import { syncDirectory } from '../../util/sync-directory.js';
import { ProgressLine } from '../common/progress-line.js';
import {
  DEFAULT_NODE_ADDRESS,
  rejectUnusedTlsFiles,
  selectedTable,
  type TlsOptions,
  tableOfUser,
  targetAddress,
} from './import.js';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

interface Options extends TlsOptions {
  readonly rdb: string;
  readonly from: string;
  readonly passwordFile?: string;
  readonly table?: string;
}

export function registerExport(program: Command): void {
  program
    .command('export')
    .description('export a table to an RDB file that Redis 7 can load')
    .requiredOption(
      '--rdb <file>',
      'output file; an existing file is replaced only after the export completes',
    )
    .option(
      '--from <host:port>',
      'address of any node; a redis:// or rediss:// URL can also specify a user',
      DEFAULT_NODE_ADDRESS,
    )
    .option('--password-file <file>', "path to a file that contains the table's password")
    .option('--table <name>', 'table to export (default: the table that --from names, or else database 0)')
    .option('--tls-ca-file <file>', 'path to the CA certificate (PEM) for rediss:// connections')
    .option('--tls-cert-file <file>', 'path to the TLS client certificate (PEM), if the server requires one')
    .option('--tls-key-file <file>', 'path to the TLS client key (PEM)')
    .action(runExport);
}

async function runExport(options: Options): Promise<void> {
  const { ReconnectingClient } = await import('../../import-export/client/reconnecting-client.js');
  const { rdb, from, passwordFile } = options;
  rejectUnusedTlsFiles(options, [from]);
  const table = selectedTable(from, options.table);
  const address = targetAddress(from, options, passwordFile, table);
  const database = table ?? (await tableOfUser(address));
  const client = await ReconnectingClient.open({ ...address, database });
  try {
    const keys = await writeRdbFile(expandPath(rdb), client);
    process.stdout.write(`exported ${plural(keys, 'key')} to ${rdb}\n`);
  } finally {
    client.close();
  }
}

/**
 * Writes the RDB file and returns the number of keys. Writes to a temporary file and renames it, so an
 * existing file is replaced only after the new one is complete and synced.
 */
async function writeRdbFile(
  path: string,
  runner: import('../../import-export/client/command-runner.js').CommandRunner,
): Promise<number> {
  const [{ exportRdb }, { Spool }] = await Promise.all([
    import('../../import-export/export/table-export.js'),
    import('../../import-export/export/spool.js'),
  ]);
  const env = systemEnv(silentLog);
  const progressLine = new ProgressLine(env);
  const temporaryPath = `${path}.${process.pid}.tmp`;
  await using spool = new Spool(`${temporaryPath}.value`);
  await using file = await open(temporaryPath, 'wx');
  let keys = 0;
  const onKeyExported = (): void => {
    keys += 1;
    progressLine.update(() => `exported ${plural(keys, 'key')}`);
  };
  const cancelRemoval = removeOnSignal(temporaryPath);
  try {
    for await (const bytes of exportRdb({ runner, env, spool, onKeyExported })) await file.writeFile(bytes);
    await file.sync();
    // A network file system may report a failed write only when the file is closed.
    await file.close();
    await rename(temporaryPath, path);
    await syncDirectory(dirname(path));
  } catch (error) {
    await closeQuietly(file);
    await rm(temporaryPath, { force: true });
    throw error;
  } finally {
    cancelRemoval();
    progressLine.clear();
  }
  return keys;
}

/** Removes the file before a signal terminates the process. Returns a function that cancels this. */
function removeOnSignal(path: string): () => void {
  const cancel = (): void => {
    for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    rmSync(path, { force: true });
    cancel();
    process.kill(process.pid, signal);
  };
  for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  return cancel;
}
