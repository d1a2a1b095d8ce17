/**
 * Implements `talus backup schedule`, which runs `talus backup --every` as a systemd service. The service reads
 * the local node's own credentials, which the node replaces when they are renewed or the CA is rotated.
 */
import { chownSync, mkdirSync } from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { dirname, isAbsolute, resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { formatSpan } from '../../cluster/backup-health.js';
import { collectListOption } from '../../runtime/config.js';
import { expandPath } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import {
  addClientOptions,
  formatTable,
  getSettledCluster,
  resolveClientOptions,
} from '../common/admin-client.js';
import { hasCredentials, tryFindLocalMembership } from '../common/local-credentials.js';
import { shellQuote } from '../common/shell-quote.js';
import type { NodePaths } from '../config/node-directory.js';
import { localTokenFile } from '../config/start-directory.js';
import {
  type BackupService,
  findBackupUnit,
  installBackupUnit,
  isSystemdRunning,
  listSchedules,
  removeBackupUnit,
  type Schedule,
  scheduleArgs,
  unitState,
  variablesPath,
} from '../setup/backup-unit.js';
import {
  canRunAs,
  chooseAccount,
  homeOf,
  ownerOf,
  TALUS_COMMAND,
  tryRunAs,
} from '../setup/service-account.js';
import { requireUnitDirectory } from '../setup/systemd-unit.js';
import { withLocation } from './backup-location.js';
import { type BackupOptions, parseEvery, parseKeepDays, withClusterSource } from './backup-options.js';
import { backupVariables } from './backup-variables.js';

interface ScheduleOptions extends BackupOptions {
  readonly check?: boolean;
  readonly remove?: boolean;
}

const EVERY_SECONDS_DEFAULT = 60;

const print = (...lines: readonly string[]): void => void process.stdout.write(`${lines.join('\n')}\n`);

export function registerBackupSchedule(backup: Command): void {
  const description =
    "run continuous backups as a systemd service; without a location, list this machine's schedules";
  addClientOptions(backup.command('schedule [location]').description(description))
    .option('--every <duration>', 'time between backups (default: 1m)', parseEvery)
    .option('--keep-days <days>', 'retention period in days (default: keep everything)', parseKeepDays)
    .option('--tables <name,...>', 'tables to back up (default: all tables)', collectListOption)
    .option('--check', 'only check that the cluster and the location can be used')
    .addOption(
      new Option('--remove', "stop and remove the location's service; its backups are kept").conflicts([
        'every',
        'keepDays',
        'tables',
        'check',
      ]),
    )
    .option('--json', 'print the list of schedules as JSON')
    .action(run);
}

async function run(given: string | undefined, { json, ...options }: ScheduleOptions): Promise<void> {
  if (given === undefined) {
    if (Object.keys(options).length > 0) throw new Error("missing required argument 'location'");
    return printSchedules(json);
  }
  if (json) throw new Error('--json applies only to the list of schedules: omit the location');
  const location = /^\w+:\/\//.test(given) ? given.replace(/\/+$/, '') : resolve(expandPath(given));
  const { every = EVERY_SECONDS_DEFAULT, keepDays = null, tables = [] } = options;
  const invalid = [location, ...tables].find((text) => /\p{Cc}/u.test(text));
  if (invalid !== undefined)
    throw new Error(`${JSON.stringify(invalid)} must not contain control characters`);
  if (options.check) return check(location, options);
  const node = (await tryFindLocalMembership())?.files;
  requireUnitDirectory('backup schedule', sudoCommand(node));
  if (options.remove) return remove(location, options);
  return install({ location, everySeconds: every, keepDays, tables }, options, node);
}

/** Names the variables that `sudo` must keep, so that their values stay out of the terminal and of its log. */
function sudoCommand(node: NodePaths | undefined): string {
  const names = Object.keys(process.env).filter((name) => /^(AWS_|TALUS_|NODE_EXTRA_CA_CERTS$)/.test(name));
  const args = [
    ...(names.length === 0 ? [] : [`--preserve-env=${names.join()}`]),
    ...(node === undefined ? [] : ['env', `TALUS_DATA_DIR=${node.directory}`]),
    ...TALUS_COMMAND,
    ...process.argv.slice(2),
  ];
  return `sudo ${args.map(shellQuote).join(' ')}`;
}

async function check(location: string, options: ScheduleOptions): Promise<void> {
  const { checkBackup } = await import('../../backup/follow/preflight.js');
  await withLocation(location, ({ store, env, note }) =>
    withClusterSource(options, env, (source) =>
      checkBackup({ store, note, tables: options.tables ?? [] }, source),
    ),
  );
  print(`The cluster can be backed up to ${location}.`);
}

async function install(
  schedule: Schedule,
  options: ScheduleOptions,
  node: NodePaths | undefined,
): Promise<void> {
  const service = await planBackupService(schedule, options, node);
  const unit = await installBackupUnit(service);
  const { location, everySeconds, keepDays } = schedule;
  print(
    `Scheduled a backup to ${location} every ${formatSpan(everySeconds * 1000)}, as the service ${unit}.`,
    isSystemdRunning()
      ? 'It has been started, and starts at every boot.'
      : 'It has not been started, because systemd is not running. It starts at the next boot.',
    `  retention      ${keepDays === null ? 'unlimited; set one with --keep-days' : plural(keepDays, 'day')}`,
    `  environment    ${variablesPath(unit)} (only root can read it)`,
    `  log            journalctl -u ${unit}`,
    '  newest backup  npx talus status',
  );
  for (const note of service.account.notes) print(note);
  if (hasCredentials(options))
    print(
      'The service uses the cluster credentials that you specified. Update any copies after a CA rotation.',
    );
}

/** Runs the check with the service's user and environment, which may lack something that the operator's have. */
async function planBackupService(
  schedule: Schedule,
  options: ScheduleOptions,
  node: NodePaths | undefined,
): Promise<BackupService> {
  const { location } = schedule;
  const given = backupVariables(location, options, process.env);
  const found: Record<string, string> = node
    ? { TALUS_DATA_DIR: node.directory }
    : await workingDirectoryVariables(options);
  const { uid, gid } = ownerOf(node?.nodePem ?? found.TALUS_CLUSTER_TOKEN_FILE);
  const variables = { ...given, ...found, HOME: homeOf(uid) ?? '/' };
  const command = [...TALUS_COMMAND, 'backup', 'schedule', ...scheduleArgs(schedule), '--check'];
  const created = isAbsolute(location) ? createDirectories(location) : [];
  try {
    for (const directory of created) chownSync(directory, uid, gid);
    const account = chooseAccount({ uid, gid }, (candidate) => {
      const failure = tryRunAs(candidate, command, variables);
      return failure && `cannot take a backup: ${failure}`;
    });
    if (!canRunAs(account)) await check(location, options);
    return { schedule, variables, account };
  } catch (error) {
    for (const directory of created) await rmdir(directory).catch(() => {});
    throw error;
  }
}

/** The service has another working directory, so it would not find the cluster in ./data by itself. */
async function workingDirectoryVariables(options: ScheduleOptions): Promise<Record<string, string>> {
  const { addresses, files } = await resolveClientOptions(options);
  const tokenFile = localTokenFile(addresses);
  if (tokenFile === undefined || tokenFile !== files.clusterTokenFile) return {};
  return { TALUS_PM: addresses.join(), TALUS_CLUSTER_TOKEN_FILE: tokenFile };
}

/** Returns the directories that did not exist, the deepest first. */
function createDirectories(path: string): readonly string[] {
  const first = mkdirSync(path, { recursive: true, mode: 0o700 });
  const created: string[] = [];
  for (let next = path; first !== undefined && next.startsWith(first); next = dirname(next))
    created.push(next);
  return created;
}

async function remove(location: string, options: ScheduleOptions): Promise<void> {
  const unit = findBackupUnit(location);
  if (unit === undefined)
    throw new Error(
      `no backup to ${location} is scheduled on this machine: list the schedules with \`talus backup schedule\``,
    );
  await removeBackupUnit(unit);
  print(`Removed the service ${unit}. The backups in ${location} were kept.`);
  await withClusterSource(options, systemEnv(silentLog), async (source, client) => {
    const { backup } = await getSettledCluster(client);
    if (backup) await source.reportStatus({ ...backup, intervalMs: 0 });
  }).catch(({ message }: Error) =>
    print(
      `The cluster was not notified (${message}), so it will report a late backup until you take another one.`,
    ),
  );
}

function printSchedules(asJson = false): void {
  const schedules = listSchedules().map((schedule) => ({ ...schedule, state: unitState(schedule.unit) }));
  const rows = schedules.map(({ unit, state, everySeconds, keepDays, tables, location }) => [
    unit,
    state,
    formatSpan(everySeconds * 1000),
    keepDays === null ? 'unlimited' : plural(keepDays, 'day'),
    tables.join() || '(all)',
    location,
  ]);
  if (asJson) print(JSON.stringify({ schedules }));
  else if (rows.length === 0) print('No backup is scheduled on this machine.');
  else print(formatTable(['SERVICE', 'STATE', 'EVERY', 'RETENTION', 'TABLES', 'LOCATION'], rows));
}
