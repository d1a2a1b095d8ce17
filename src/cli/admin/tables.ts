/**
 * Implements `talus table` and its subcommands. A table is an independent keyspace, like a Redis database,
 * with its own replication settings.
 */

import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { type Command, Option } from 'commander';
import { decodeSecret, readSecretFile } from '../../runtime/config-parsing.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, formatTable, integerOption, withAdminClient } from '../common/admin-client.js';
import { registerCancelRestore } from '../data-transfer/restore-table.js';
import { formatEnumName, formatReplicaCount, tableJson } from '../diagnostics/status.js';
import { addWaitOptions, reportOperation, type WaitOptions } from './operations.js';
import { formatLimit, registerTableLimit } from './table-limit.js';
import { registerTableReplicas } from './table-replicas.js';

interface PasswordSource extends Readonly<Record<string, unknown>> {
  readonly passwordFile?: string;
  readonly passwordPrompt?: boolean;
}

interface CreateOptions extends PasswordSource {
  readonly slots?: number;
  readonly replicas?: number;
  readonly mode: string;
  readonly by: string;
}

/** The --password-file value that selects standard input. */
const STDIN = '-';

export function registerTable(program: Command): void {
  const table = program.command('table').description('create, list, modify and drop tables');
  registerCreate(table);
  registerTableReplicas(table);
  registerSlots(table);
  registerTableLimit(table);
  registerPassword(table);
  registerCancelRestore(table);
  addClientOptions(table.command('share-password <on|off>'))
    .description('set whether tables without a password require the password of table default')
    .action(sharePassword);
  addClientOptions(table.command('list').description('list tables'))
    .option('--json', 'print output as JSON')
    .action(list);
  addClientOptions(table.command('drop <name>').description('permanently delete a table and its data'))
    .option('--yes', 'confirm the deletion')
    .action(drop);
}

function registerCreate(table: Command): void {
  addClientOptions(table.command('create <name>').description('create a table'))
    .option(
      '--slots <number>',
      'minimum number of slots, from 1 to 16384; slots are split automatically as the table grows (default: 1)',
      integerOption('--slots', 1),
    )
    .option(
      '--by <hash|range>',
      'how keys are assigned to slots; range partitioning keeps keys in sorted order and starts with a single slot, which is split as the table grows',
      'hash',
    )
    .option(
      '--replicas <number>',
      'number of replicas per slot: 1, 3, 5 or 7 (default: 3, or fewer if there are not enough nodes)',
      integerOption('--replicas', 1),
    )
    .option(
      '--mode <quorum|async>',
      'when writes are acknowledged: after a majority of replicas has synced them (quorum), or after the leader has written them (async)',
      'quorum',
    )
    .option('--password-file <file>', "path to a file that contains the table's password")
    .addOption(new Option('--password-prompt', 'prompt for the password').conflicts('passwordFile'))
    .action(create);
}

function registerSlots(table: Command): void {
  const command = table
    .command('slots <name> <number>')
    .description(
      'split or merge slots until the table has the given number of slots, without interrupting clients',
    );
  addWaitOptions(command).action((name: string, numberText: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      const slots = integerOption('number', 1)(numberText);
      await reportOperation(client, await client.setTableSlots({ table: name, slots }), options);
    }),
  );
}

function registerPassword(table: Command): void {
  const command = table
    .command('password <name>')
    .description(
      "set or rotate a table's password; the previous password remains valid until you revoke it with --drop-old",
    );
  addClientOptions(command)
    .option(
      '--password-file <file>',
      'path to a file that contains the new password (default: standard input)',
    )
    .addOption(new Option('--password-prompt', 'prompt for the new password').conflicts('passwordFile'))
    .option('--drop-old', 'revoke the previous password; if used alone, no new password is set')
    .action(setPassword);
}

interface PasswordOptions extends PasswordSource {
  readonly dropOld?: boolean;
}

async function setPassword(name: string, options: PasswordOptions): Promise<void> {
  const { passwordFile, passwordPrompt, dropOld = false } = options;
  const hasNewPassword = !dropOld || passwordFile !== undefined || passwordPrompt === true;
  const source = passwordPrompt || process.stdin.isTTY ? { passwordPrompt: true } : { passwordFile: STDIN };
  const password = hasNewPassword
    ? await readPassword(passwordFile === undefined ? source : { passwordFile })
    : '';
  const table = await withAdminClient(options, (client) =>
    client.setTablePassword({ name, password, dropOld }),
  );
  const oldPasswordStatus = table.olderPasswordValid
    ? `the previous password remains valid until you run: talus table password ${name} --drop-old`
    : 'no other password is valid';
  process.stdout.write(
    `table ${name}: ${hasNewPassword ? 'new password set' : 'current password kept'}; ${oldPasswordStatus}\n`,
  );
}

async function sharePassword(value: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  if (value !== 'on' && value !== 'off')
    throw new Error(`${JSON.stringify(value)} is not valid, expected on or off`);
  const table = await withAdminClient(options, (client) => client.shareDefaultPassword(value === 'on'));
  const effect = table.sharesPassword
    ? `require the password of table default${table.passwordProtected ? '' : ', once it has one'}`
    : 'are open to every client';
  process.stdout.write(`tables without a password ${effect}\n`);
}

async function create(name: string, options: CreateOptions): Promise<void> {
  if (options.mode !== 'quorum' && options.mode !== 'async') {
    throw new Error(`--mode: ${JSON.stringify(options.mode)} is not valid, expected quorum or async`);
  }
  if (options.by !== 'hash' && options.by !== 'range') {
    throw new Error(`--by: ${JSON.stringify(options.by)} is not valid, expected hash or range`);
  }
  const byRange = options.by === 'range';
  const mode = options.mode === 'async' ? 'TABLE_MODE_ASYNC' : 'TABLE_MODE_QUORUM';
  const password = await readPassword(options);
  const { slots, replicas } = options;
  const created = await withAdminClient(options, (client) =>
    client.createTable({ name, mode, password, byRange, slots: slots ?? 0, replicas: replicas ?? 0 }),
  );
  if (byRange && !created.byRange)
    throw new Error(
      `table ${name} was created with hash partitioning, because this PM version does not support range partitioning: drop the table, upgrade PM, and create the table again`,
    );
  process.stdout.write(
    `table ${created.name} created: ${plural(created.slots, 'slot')} x ${formatReplicaCount(created)}\n`,
  );
}

async function list(options: Readonly<Record<string, unknown>>): Promise<void> {
  const tables = await withAdminClient(options, (client) => client.listTables());
  if (options.json) {
    process.stdout.write(`${JSON.stringify(tables.map(tableJson))}\n`);
    return;
  }
  const isShared = tables.some((table) => table.sharesPassword && table.passwordProtected);
  const withoutPassword = isShared ? 'default' : 'no';
  const rows = tables.map((table) => [
    table.tableId,
    table.restoring ? `${table.name} (restoring)` : table.name,
    table.slots,
    (table.replicasWanted ?? 0) > table.replicas
      ? `${table.replicas} of ${table.replicasWanted}`
      : table.replicas,
    formatEnumName(table.mode),
    table.passwordProtected ? (table.olderPasswordValid ? 'rotating' : 'yes') : withoutPassword,
    table.byRange ? 'range' : 'hash',
    formatLimit(table),
  ]);
  process.stdout.write(
    `${formatTable(['ID', 'NAME', 'SLOTS', 'REPLICAS', 'MODE', 'PASSWORD', 'PARTITIONING', 'LIMIT'], rows)}\n`,
  );
}

async function drop(name: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  if (!options.yes)
    throw new Error(
      `this would permanently delete table ${name} and its data: run again with --yes to confirm`,
    );
  await withAdminClient(options, (client) => client.dropTable(name));
  process.stdout.write(`table ${name} dropped\n`);
}

/**
 * Returns the password, or an empty string if none was requested. Passwords are never accepted as arguments,
 * because every user on the machine can read those.
 */
async function readPassword(options: PasswordSource): Promise<string> {
  const password = await readPasswordSource(options);
  if (password === '') throw new Error('the password must not be empty');
  return password ?? '';
}

async function readPasswordSource(options: PasswordSource): Promise<string | undefined> {
  if (options.passwordFile !== undefined) {
    if (options.passwordFile !== STDIN) return readSecretFile(options.passwordFile);
    return decodeSecret(await buffer(process.stdin), 'standard input');
  }
  if (!options.passwordPrompt) return undefined;
  const first = await promptHidden('Password: ');
  if (first !== (await promptHidden('Confirm password: '))) throw new Error('the passwords do not match');
  return first;
}

/** Prompts for a line of input without echoing it. */
async function promptHidden(question: string): Promise<string> {
  if (!process.stdin.isTTY)
    throw new Error('--password-prompt requires a terminal; use --password-file instead');
  process.stderr.write(question);
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const readline = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    return await readline.question('');
  } finally {
    readline.close();
    process.stderr.write('\n');
  }
}
