/**
 * Implements `talus import`, which imports data into a table from a running Redis or Valkey server, a Redis
 * Cluster or an RDB file. With `--scan`, it imports from any server that speaks the Redis protocol.
 */
import { createInterface } from 'node:readline';
import { createSecureContext } from 'node:tls';
import type { Command } from 'commander';
import { DATABASES_MAX } from '../../cluster/databases.js';
import {
  formatAddress,
  isServerUrl,
  parseAddress,
  type ServerAddress,
} from '../../import-export/client/server-address.js';
import type { Importer, ImportOptions } from '../../import-export/import/importer.js';
import type { LiveProgress } from '../../import-export/import/live-import.js';
import type { RdbLoader } from '../../import-export/import/rdb-loader.js';
import type { Master } from '../../import-export/source/cluster-masters.js';
import { expandPath, readPemFile, readSecretFile } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { ProgressLine } from '../common/progress-line.js';
import { importByScanning, type ScanFlags } from './import-scan.js';

interface Options extends TlsOptions, ScanFlags {
  readonly scan?: boolean;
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

/** TLS files, used for the connections to both the source and the target. */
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
      'import data into a table from a running Redis-compatible server (redis://user:password@host:port/db) or from an RDB file',
    )
    .option(
      '--to <host:port>',
      'address of any Talus node; a redis:// or rediss:// URL can also specify a user',
      DEFAULT_NODE_ADDRESS,
    )
    .option('--to-password-file <file>', "path to a file that contains the target table's password")
    .option('--table <name>', 'table to import into (default: the table that --to names, or else database 0)')
    .option('--all-databases', 'import every database into the Talus database with the same number')
    .option('--cluster', 'treat the source as a node of a Redis Cluster, and import from all of its masters')
    .option(
      '--merge',
      'allow importing into a non-empty table; existing keys with the same name are overwritten',
    )
    .option(
      '--cut-over',
      'exit automatically once writes to the source have stopped and the import has caught up',
    )
    .option(
      '--skip-modules',
      'skip values that Talus does not support (unknown module types and Redis 8.8 arrays) or that --scan cannot read',
    )
    .option(
      '--scan',
      'copy the keys with SCAN and ordinary reads, for sources without PSYNC: Kvrocks, Pika, hosted Redis and Talus',
    )
    .option(
      '--copy-only',
      'with --scan, stop before the verification; a later run verifies and completes the import',
    )
    .option(
      '--state-dir <dir>',
      'with --scan, directory for the key list and the checkpoint (default: talus-import-<id> in the current directory)',
    )
    .option('--password-file <file>', "path to a file that contains the source's password")
    .option('--tls-ca-file <file>', 'path to the CA certificate (PEM) for rediss:// connections')
    .option('--tls-cert-file <file>', 'path to the TLS client certificate (PEM), if the server requires one')
    .option('--tls-key-file <file>', 'path to the TLS client key (PEM)')
    .action(runImport);
}

async function runImport(source: string, flags: Options): Promise<void> {
  const table = selectedTable(flags.to, flags.table);
  const options = { ...flags, ...(table !== undefined && { table }) };
  const env = systemEnv(silentLog);
  const progressLine = new ProgressLine(env);
  checkOptions(source, options);
  const { Importer } = await import('../../import-export/import/importer.js');
  const from = isServerUrl(source) ? sourceAddress(source, options) : undefined;
  const settings = await importOptions(options, from);
  const importer = await Importer.open(settings, {
    env,
    report: (text) => progressLine.print(text),
  });
  try {
    if (from === undefined) await importFile(importer, expandPath(source), progressLine);
    else await importServer(importer, from, settings, options, progressLine);
  } finally {
    progressLine.clear();
    importer.close();
  }
}

/** Warns about omitted keys at the start, and again after the summary, which may follow hours later. */
async function importServer(
  importer: Importer,
  from: ServerAddress,
  { to, tableOf }: ImportOptions,
  options: Options,
  progressLine: ProgressLine,
): Promise<void> {
  const { describeOmittedKeys } = await import('../../import-export/source/omitted-keys.js');
  const masters = await findMasters(from, options);
  const warn = async (
    includesDatabase: (database: number) => boolean,
    ifUnknown: readonly string[],
  ): Promise<void> => {
    const scope = {
      masters,
      isWholeCluster: options.cluster === true,
      isAllDatabases: options.allDatabases === true,
      includesDatabase,
    };
    for (const text of (await describeOmittedKeys(scope)) ?? ifUnknown)
      progressLine.print(`warning: ${text}`);
  };
  const isRequested = (database: number): boolean => tableOf(database) !== undefined;
  // If the source is unreachable, the import itself fails with a better message.
  await warn(isRequested, []);
  const unknown = ['the source did not answer INFO keyspace, so it may have keys that were not imported'];
  if (options.scan) {
    const scanned = await importByScanning(importer, { from, to, masters }, options, progressLine);
    await warn((database) => scanned.includes(database), unknown);
  } else {
    await importLive(importer, masters, options, progressLine);
    await warn(isRequested, unknown);
  }
}

function checkOptions(source: string, options: Options): void {
  rejectUnusedTlsFiles(options, [source, options.to]);
  if (!isServerUrl(source) && (options.cluster || options.cutOver || options.passwordFile !== undefined))
    throw new Error(
      '--cluster, --cut-over and --password-file require a running server as the source, not a file',
    );
  if (options.allDatabases && options.table !== undefined)
    throw new Error(
      '--all-databases cannot be used with --table or a database in --to: each database is imported into the database with the same number',
    );
  if (options.scan && !isServerUrl(source))
    throw new Error('--scan requires a running server as the source: specify a redis:// or rediss:// URL');
  if (options.scan && options.cutOver)
    throw new Error('--cut-over cannot be used with --scan, which does not follow the changes of the source');
  if (!options.scan && (options.copyOnly || options.stateDir !== undefined))
    throw new Error('--copy-only and --state-dir require --scan');
}

async function findMasters(from: ServerAddress, { cluster }: Options): Promise<readonly Master[]> {
  if (!cluster) return [{ address: { ...from, database: undefined }, owns: () => true }];
  const { discoverClusterMasters } = await import('../../import-export/source/cluster-masters.js');
  return discoverClusterMasters(from);
}

function sourceAddress(source: string, options: Options): ServerAddress {
  return withCredentials(parseAddress(source), options, options.passwordFile);
}

function withCredentials(address: ServerAddress, files: TlsOptions, passwordFile?: string): ServerAddress {
  // Without a password, AUTH would not be sent, and the connection would belong to the default user.
  const password = address.password ?? ((address.user ?? 'default') === 'default' ? undefined : '');
  const reload: NonNullable<ServerAddress['reload']> = () => ({
    tls: withTls(address, files).tls!,
    password: passwordFile === undefined ? password : readSecretFile(passwordFile),
  });
  return { ...address, ...reload(), reload };
}

/** Rejects a number beyond the last database, which would select the named table with that ID. */
function tableOfDatabase(database: number): string {
  if (database < DATABASES_MAX) return String(database);
  throw new Error(
    `the source uses database ${database}, but Talus has only ${DATABASES_MAX}: import one database at a time, with its number in the source's URL and --table`,
  );
}

async function importOptions(options: Options, from: ServerAddress | undefined): Promise<ImportOptions> {
  const { allDatabases, merge = false, skipModules = false } = options;
  const sourceDatabase = Number(from?.database ?? 0);
  if (!Number.isSafeInteger(sourceDatabase) || sourceDatabase < 0)
    throw new Error(`${JSON.stringify(from?.database)} is not a valid Redis database, expected a number`);
  const to = targetAddress(options.to, options, options.toPasswordFile, options.table);
  const table = options.table ?? (await tableOfUser(to));
  return {
    to,
    tableOf: (database) =>
      allDatabases ? tableOfDatabase(database) : database === sourceDatabase ? table : undefined,
    firstTable: allDatabases ? tableOfDatabase(sourceDatabase) : table,
    mayMerge: merge,
    skipsModules: skipModules,
    isLive: from !== undefined && options.scan !== true,
  };
}

/** Returns the table that `--table` or the URL of a node selects. Database 0 is the default, and selects nothing. */
export function selectedTable(url: string, table: string | undefined): string | undefined {
  const { database = '0' } = parseAddress(url);
  if (database === '0') return table;
  if (table === undefined || table === database) return database;
  throw new Error(
    `--table ${table} conflicts with database ${database} in the node's address: specify only one`,
  );
}

/** The errors of SELECT for an ACL user's name: no table has that name, or the user may not select it. */
const NOT_A_TABLE_OWNER =
  /^(ERR (invalid DB index|value is not an integer|SELECT is not allowed)|NOPERM|NOAUTH)/;

/** Returns the table that the user name stands for, or database 0. Only the node can tell a table from an ACL user. */
export async function tableOfUser(address: ServerAddress): Promise<string> {
  const { user = 'default' } = address;
  if (user === 'default' || /^\d+$/.test(user)) return '0';
  const { ReconnectingClient } = await import('../../import-export/client/reconnecting-client.js');
  const { retryTransientErrors } = await import('../../import-export/client/command-runner.js');
  const client = await ReconnectingClient.open({ ...address, database: undefined });
  try {
    const [reply] = await retryTransientErrors(client, systemEnv(silentLog), [['SELECT', user]]);
    if (reply?.kind !== 'error') return user;
    if (NOT_A_TABLE_OWNER.test(reply.text)) return '0';
    throw new Error(`cannot select the table ${JSON.stringify(user)}: ${reply.text}`);
  } finally {
    client.close();
  }
}

export function rejectUnusedTlsFiles(files: TlsOptions, addresses: readonly string[]): void {
  if ((files.tlsCaFile ?? files.tlsCertFile ?? files.tlsKeyFile) === undefined) return;
  if (!addresses.some((address) => isServerUrl(address) && parseAddress(address).isTls))
    throw new Error('the TLS options require a rediss:// address; other connections are not encrypted');
}

function withTls(address: ServerAddress, { tlsCaFile, tlsCertFile, tlsKeyFile }: TlsOptions): ServerAddress {
  if ((tlsCertFile === undefined) !== (tlsKeyFile === undefined))
    throw new Error('--tls-cert-file and --tls-key-file must be specified together');
  const tls = {
    ...(tlsCaFile !== undefined && { ca: readPemFile(tlsCaFile) }),
    ...(tlsCertFile !== undefined && { cert: readPemFile(tlsCertFile), key: readPemFile(tlsKeyFile!) }),
  };
  try {
    createSecureContext(tls);
  } catch (error) {
    throw new Error(`failed to load the TLS files: ${(error as Error).message}`);
  }
  return { ...address, tls };
}

/**
 * Returns the address and credentials of the Talus node to connect to. For a named table with a password, the
 * user name defaults to the table name.
 */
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
      ? `skipped ${plural(keysInOtherDatabases, 'key')} in other databases (use --all-databases to include them)`
      : '',
    keysSkipped > 0 ? `skipped ${plural(keysSkipped, 'key')} of unsupported types` : '',
  ].filter((part) => part !== '');
  return [`imported ${plural(keys, 'key')}`, ...skipped].join(', ');
}

async function importLive(
  importer: Importer,
  masters: readonly Master[],
  options: Options,
  progressLine: ProgressLine,
): Promise<void> {
  const { LiveImport } = await import('../../import-export/import/live-import.js');
  const live = new LiveImport(importer, masters, options.cutOver === true, (progress) =>
    progressLine.update(() => formatProgress(progress)),
  );
  // With --cut-over the import stops automatically and may run as a background job, which the shell would
  // suspend if it read from the terminal.
  const ignoreStopRequests = await onStopRequest(options.cutOver !== true, () => {
    void live.stop().then((isStopping) => {
      if (isStopping) return progressLine.print('stopping: applying the remaining changes from the source');
      progressLine.clear();
      process.stderr.write(
        `talus: import stopped before the initial sync completed; ${importer.describeLeftovers()}\n`,
      );
      process.exit(1);
    });
  });
  progressLine.print(
    `importing from ${masters.map(({ address }) => formatAddress(address)).join(', ')}; ${stopInstructions(options)}`,
  );
  try {
    const summaries = await live.run();
    progressLine.clear();
    const reasons = [...live.unconfirmed].join(', ');
    const changes = reasons === '' ? 'all subsequent changes' : 'the subsequent changes that were received';
    process.stdout.write(
      `${[...summaries, `imported ${plural(live.progress.keys, 'key')} in the initial sync, plus ${changes}`].join('\n')}\n`,
    );
    if (reasons !== '')
      progressLine.print(
        `warning: cannot confirm that all changes were imported: ${reasons} at the cutover. Check the most recent writes before you discard the source`,
      );
  } finally {
    ignoreStopRequests();
  }
}

function stopInstructions({ cutOver }: Options): string {
  return cutOver
    ? 'the import will finish once writes to the source stop'
    : 'press Ctrl-C or Enter to finish once all clients have stopped using the source';
}

function formatProgress({
  isStreaming,
  keys,
  bytes,
  isLagKnown,
  lagBytes,
  lagSeconds,
}: LiveProgress): string {
  const received = `${plural(keys, 'key')}, ${(bytes / 1000000).toFixed(1)} MB`;
  const lag = isLagKnown
    ? `${plural(lagBytes, 'byte')}, ${lagSeconds.toFixed(0)} s`
    : 'unknown (the source does not answer INFO)';
  return isStreaming ? `${received}; replication lag: ${lag}` : `${received}; initial sync in progress`;
}

/**
 * Calls `callback` on the first SIGINT, SIGTERM or, if `readsStdin` is set, line of input. A second Ctrl-C
 * terminates the process. Returns a function that cancels the callback.
 */
async function onStopRequest(readsStdin: boolean, callback: () => void): Promise<() => void> {
  const { waitForStopSignal } = await import('../../runtime/process.js');
  let isWaiting = true;
  const requestStop = (): void => {
    if (isWaiting) callback();
    isWaiting = false;
  };
  void waitForStopSignal().then(requestStop);
  const lines = readsStdin ? createInterface({ input: process.stdin }).once('line', requestStop) : undefined;
  return () => {
    isWaiting = false;
    lines?.close();
    if (readsStdin) process.stdin.destroy();
  };
}
