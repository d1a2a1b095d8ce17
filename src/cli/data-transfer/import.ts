/**
 * `talus import`: a copy of a Redis or Valkey, of a Redis Cluster or of an RDB file, into a table.
 */
import { createInterface } from 'node:readline';
import { createSecureContext } from 'node:tls';
import type { Command } from 'commander';
import {
  formatAddress,
  isServerUrl,
  parseAddress,
  type ServerAddress,
} from '../../import-export/client/server-address.js';
import type { Importer, ImportOptions } from '../../import-export/import/importer.js';
import type { LiveProgress } from '../../import-export/import/live-import.js';
import type { RdbLoader } from '../../import-export/import/rdb-loader.js';
import { expandPath, readPemFile, readSecretFile } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { ProgressLine } from '../common/progress-line.js';

interface Options extends TlsOptions {
  readonly to: string;
  readonly toPasswordFile?: string;
  readonly table?: string;
  readonly allDatabases?: boolean;
  readonly cluster?: boolean;
  readonly merge?: boolean;
  readonly cutOver?: boolean;
  readonly skipModules?: boolean;
  readonly passwordFile?: string;
}

/** TLS files for the connections to source and target. */
export interface TlsOptions {
  readonly tlsCaFile?: string;
  readonly tlsCertFile?: string;
  readonly tlsKeyFile?: string;
}

export const DEFAULT_NODE_ADDRESS = '127.0.0.1:9221';

export function registerImport(program: Command): void {
  program
    .command('import <source>')
    .description(
      'copy a Redis or Valkey (redis://user:password@host:port/db, live) or an RDB file into a table',
    )
    .option(
      '--to <host:port>',
      'any node; a redis:// or rediss:// address may name a user, too',
      DEFAULT_NODE_ADDRESS,
    )
    .option('--to-password-file <file>', "file that holds the table's password")
    .option('--table <name>', 'the table that it goes into (default: database 0)')
    .option('--all-databases', 'all of them, each into the database of its number')
    .option('--cluster', 'the address is one node of a Redis Cluster: copy all its masters')
    .option('--merge', 'the table may hold keys already; those of the same name are replaced')
    .option('--cut-over', 'end as soon as nobody changes the source any more and all has come')
    .option(
      '--skip-modules',
      'leave out what Talus has not: values of other modules, and arrays of Redis 8.8',
    )
    .option('--password-file <file>', "file that holds the source's password")
    .option('--tls-ca-file <file>', 'PEM certificate of the authority, for rediss://')
    .option('--tls-cert-file <file>', 'PEM certificate to show to a server that wants one of its clients')
    .option('--tls-key-file <file>', 'its key')
    .action(runImport);
}

async function runImport(source: string, options: Options): Promise<void> {
  const env = systemEnv(silentLog);
  const progressLine = new ProgressLine(env);
  if (options.allDatabases && options.table !== undefined)
    throw new Error('--all-databases goes into databases by number: leave out --table');
  const { Importer } = await import('../../import-export/import/importer.js');
  const from = isServerUrl(source) ? sourceAddress(source, options) : undefined;
  const importer = await Importer.open(importOptions(options, from), {
    env,
    report: (text) => progressLine.print(text),
  });
  try {
    if (from === undefined) await importFile(importer, expandPath(source), progressLine);
    else await importLive(importer, from, options, progressLine);
  } finally {
    progressLine.clear();
    importer.close();
  }
}

function sourceAddress(source: string, options: Options): ServerAddress {
  return withCredentials(parseAddress(source), options, options.passwordFile);
}

function withCredentials(address: ServerAddress, files: TlsOptions, passwordFile?: string): ServerAddress {
  const reload: NonNullable<ServerAddress['reload']> = () => ({
    tls: withTls(address, files).tls!,
    password: passwordFile === undefined ? address.password : readSecretFile(passwordFile),
  });
  return { ...address, ...reload(), reload };
}

function importOptions(options: Options, from: ServerAddress | undefined): ImportOptions {
  const { table = '0', allDatabases, merge = false, skipModules = false } = options;
  const sourceDatabase = Number(from?.database ?? 0);
  if (!Number.isSafeInteger(sourceDatabase) || sourceDatabase < 0)
    throw new Error(`${JSON.stringify(from?.database)} is no database of a Redis, expected a number`);
  return {
    to: targetAddress(options.to, options, options.toPasswordFile, options.table),
    tableOf: (database) =>
      allDatabases ? String(database) : database === sourceDatabase ? table : undefined,
    firstTable: allDatabases ? String(sourceDatabase) : table,
    mayMerge: merge,
    skipsModules: skipModules,
    isLive: from !== undefined,
  };
}

function withTls(address: ServerAddress, { tlsCaFile, tlsCertFile, tlsKeyFile }: TlsOptions): ServerAddress {
  if ((tlsCertFile === undefined) !== (tlsKeyFile === undefined))
    throw new Error('a certificate and its key go together: --tls-cert-file and --tls-key-file');
  const tls = {
    ...(tlsCaFile !== undefined && { ca: readPemFile(tlsCaFile) }),
    ...(tlsCertFile !== undefined && { cert: readPemFile(tlsCertFile), key: readPemFile(tlsKeyFile!) }),
  };
  try {
    createSecureContext(tls);
  } catch (error) {
    throw new Error(`the files for TLS can't be used: ${(error as Error).message}`);
  }
  return { ...address, tls };
}

/** For a table with a password of its own, its name is the user. */
export function targetAddress(
  to: string,
  options: TlsOptions,
  passwordFile?: string,
  table?: string,
): ServerAddress {
  const address = withCredentials(parseAddress(to), options, passwordFile);
  if (passwordFile === undefined) return address;
  const tableUser = table === undefined || /^\d+$/.test(table) ? undefined : table;
  return { ...address, user: address.user ?? tableUser };
}

async function importFile(importer: Importer, path: string, progressLine: ProgressLine): Promise<void> {
  const loaded = await importer.loadFile(path, (progress) => progressLine.update(() => progress));
  await importer.finish();
  progressLine.clear();
  process.stdout.write(`${formatSummary(loaded)}\n`);
}

function formatSummary({ keys, keysInOtherDatabases, keysSkipped }: RdbLoader): string {
  const skipped = [
    keysInOtherDatabases > 0
      ? `${keysInOtherDatabases} of other databases left out (--all-databases takes them)`
      : '',
    keysSkipped > 0 ? `${keysSkipped} of kinds that Talus has not left out` : '',
  ].filter((part) => part !== '');
  return [`${keys} keys copied`, ...skipped].join(', ');
}

async function importLive(
  importer: Importer,
  from: ServerAddress,
  options: Options,
  progressLine: ProgressLine,
): Promise<void> {
  const [{ LiveImport }, { discoverClusterMasters }] = await Promise.all([
    import('../../import-export/import/live-import.js'),
    import('../../import-export/source/cluster-masters.js'),
  ]);
  const masters = options.cluster
    ? await discoverClusterMasters(from)
    : [{ address: { ...from, database: undefined }, owns: () => true }];
  const live = new LiveImport(importer, masters, options.cutOver === true, (progress) =>
    progressLine.update(() => formatProgress(progress)),
  );
  progressLine.print(
    `copying ${masters.map(({ address }) => formatAddress(address)).join(', ')}; ${stopInstructions(options)}`,
  );
  // A copy that ends by itself may run in the background, where reading from the terminal would stop it.
  const removeListeners = onStopRequest(options.cutOver !== true, () => {
    void live.stop().then((isStopping) => {
      if (isStopping) return progressLine.print('ending: what the source has done until now still comes');
      progressLine.clear();
      process.stderr.write(`talus: stopped before all data had come; ${importer.describeLeftovers()}\n`);
      process.exit(1);
    });
  });
  try {
    const summaries = await live.run();
    progressLine.clear();
    process.stdout.write(
      `${[...summaries, `${live.progress.keys} keys came first, then every change`].join('\n')}\n`,
    );
  } finally {
    removeListeners();
  }
}

function stopInstructions({ cutOver }: Options): string {
  return cutOver
    ? 'it ends when nobody changes anything there any more'
    : 'Ctrl-C or Enter ends it when clients have left there';
}

function formatProgress({ isStreaming, keys, bytes, lagBytes, lagSeconds }: LiveProgress): string {
  const received = `${keys} keys, ${(bytes / 1e6).toFixed(1)} MB`;
  return isStreaming
    ? `${received}; behind by ${lagBytes} bytes, ${lagSeconds.toFixed(0)} s`
    : `${received}; loading`;
}

/** Calls `run` at the first Ctrl-C or typed line. Another Ctrl-C ends the process. */
function onStopRequest(readsStdin: boolean, callback: () => void): () => void {
  let isRequested = false;
  const requestStop = (): void => {
    if (!isRequested) callback();
    isRequested = true;
  };
  process.once('SIGINT', requestStop);
  process.once('SIGTERM', requestStop);
  const lines = readsStdin ? createInterface({ input: process.stdin }).once('line', requestStop) : undefined;
  return () => {
    process.off('SIGINT', requestStop).off('SIGTERM', requestStop);
    lines?.close();
    if (readsStdin) process.stdin.destroy();
  };
}
