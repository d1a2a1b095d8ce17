/**
 * `talus import`: a copy of a Redis or Valkey, of a Redis Cluster or of an RDB file, into a table.
 */
import { createInterface } from 'node:readline';
import { createSecureContext } from 'node:tls';
import type { Command } from 'commander';
import {
  isServerUrl,
  parseAddress,
  type ServerAddress,
  shown,
} from '../../import-export/client/server-address.js';
import type { Import, ImportOptions } from '../../import-export/import/importer.js';
import type { LiveProgress } from '../../import-export/import/live-import.js';
import type { Loader } from '../../import-export/import/rdb-loader.js';
import { filledPath, readPemFile, readSecretFile } from '../../runtime/config-parsing.js';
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

export const DEFAULT_NODE = '127.0.0.1:9221';

export function registerImport(program: Command): void {
  program
    .command('import <source>')
    .description(
      'copy a Redis or Valkey (redis://user:password@host:port/db, live) or an RDB file into a table',
    )
    .option(
      '--to <host:port>',
      'any node; a redis:// or rediss:// address may name a user, too',
      DEFAULT_NODE,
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
    .action(run);
}

async function run(source: string, options: Options): Promise<void> {
  const env = systemEnv(silentLog);
  const line = new ProgressLine(env);
  if (options.allDatabases && options.table !== undefined)
    throw new Error('--all-databases goes into databases by number: leave out --table');
  const { Import } = await import('../../import-export/import/importer.js');
  const from = isServerUrl(source) ? sourceAddress(source, options) : undefined;
  const copy = await Import.begin(importOptions(options, from), { env, say: (text) => line.say(text) });
  try {
    if (from === undefined) await copyFile(copy, filledPath(source), line);
    else await copyLive(copy, from, options, line);
  } finally {
    line.end();
    copy.close();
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
  const number = Number(from?.database ?? 0);
  if (!Number.isSafeInteger(number) || number < 0)
    throw new Error(`${JSON.stringify(from?.database)} is no database of a Redis, expected a number`);
  return {
    to: targetAddress(options.to, options, options.toPasswordFile, options.table),
    tableOf: (database) => (allDatabases ? String(database) : database === number ? table : undefined),
    firstTable: allDatabases ? String(number) : table,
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
  const owner = table === undefined || /^\d+$/.test(table) ? undefined : table;
  return { ...address, user: address.user ?? owner };
}

async function copyFile(copy: Import, path: string, line: ProgressLine): Promise<void> {
  const loaded = await copy.loadFile(path, (share) => line.show(() => share));
  await copy.finish();
  line.end();
  process.stdout.write(`${sumOf(loaded)}\n`);
}

function sumOf({ keys, keysElsewhere, keysSkipped }: Loader): string {
  const left = [
    keysElsewhere > 0 ? `${keysElsewhere} of other databases left out (--all-databases takes them)` : '',
    keysSkipped > 0 ? `${keysSkipped} of kinds that Talus has not left out` : '',
  ].filter((part) => part !== '');
  return [`${keys} keys copied`, ...left].join(', ');
}

async function copyLive(
  copy: Import,
  from: ServerAddress,
  options: Options,
  line: ProgressLine,
): Promise<void> {
  const [{ LiveCopy }, { clusterMasters }] = await Promise.all([
    import('../../import-export/import/live-import.js'),
    import('../../import-export/source/cluster-masters.js'),
  ]);
  const masters = options.cluster
    ? await clusterMasters(from)
    : [{ address: { ...from, database: undefined }, owns: () => true }];
  const live = new LiveCopy(copy, masters, options.cutOver === true, (progress) =>
    line.show(() => sentenceOf(progress)),
  );
  line.say(`copying ${masters.map(({ address }) => shown(address)).join(', ')}; ${howToEnd(options)}`);
  // A copy that ends by itself may run in the background, where reading from the terminal would stop it.
  const release = onRequest(options.cutOver !== true, () => {
    void live.stop().then((isEnding) => {
      if (isEnding) return line.say('ending: what the source has done until now still comes');
      line.end();
      process.stderr.write(`talus: stopped before all data had come; ${copy.describeLeftovers()}\n`);
      process.exit(1);
    });
  });
  try {
    const ends = await live.run();
    line.end();
    process.stdout.write(
      `${[...ends, `${live.progress.keys} keys came first, then every change`].join('\n')}\n`,
    );
  } finally {
    release();
  }
}

function howToEnd({ cutOver }: Options): string {
  return cutOver
    ? 'it ends when nobody changes anything there any more'
    : 'Ctrl-C or Enter ends it when clients have left there';
}

function sentenceOf({ isFollowing, keys, bytes, lagBytes, lagSeconds }: LiveProgress): string {
  const come = `${keys} keys, ${(bytes / 1e6).toFixed(1)} MB`;
  return isFollowing
    ? `${come}; behind by ${lagBytes} bytes, ${lagSeconds.toFixed(0)} s`
    : `${come}; loading`;
}

/** Calls `run` at the first Ctrl-C or typed line. Another Ctrl-C ends the process. */
function onRequest(readsLines: boolean, run: () => void): () => void {
  let isAsked = false;
  const ask = (): void => {
    if (!isAsked) run();
    isAsked = true;
  };
  process.once('SIGINT', ask);
  process.once('SIGTERM', ask);
  const lines = readsLines ? createInterface({ input: process.stdin }).once('line', ask) : undefined;
  return () => {
    process.off('SIGINT', ask).off('SIGTERM', ask);
    lines?.close();
    if (readsLines) process.stdin.destroy();
  };
}
