/**
 * The systemd units of scheduled backups, one for each location. Every user can read a unit, so the service's
 * variables, which may hold credentials, are in a file that only root can read.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { writePrivateFile } from '../config/config-file.js';
import type { ServiceAccount } from './service-account.js';
import { quotePath, readUnitTemplate, renderService, UNIT_DIRECTORY } from './systemd-unit.js';

export interface Schedule {
  /** An absolute path or an S3 URL. */
  readonly location: string;
  readonly everySeconds: number;
  readonly keepDays: number | null;
  /** Empty for all tables. */
  readonly tables: readonly string[];
}

export interface InstalledSchedule extends Schedule {
  readonly unit: string;
}

export interface BackupService {
  readonly schedule: Schedule;
  readonly variables: Readonly<Record<string, string>>;
  readonly account: ServiceAccount;
}

const VARIABLES_DIRECTORY = '/etc/talus-backup';
const SCHEDULE_COMMENT = '# Schedule: ';

const unitPath = (unit: string): string => join(UNIT_DIRECTORY, `${unit}.service`);
export const variablesPath = (unit: string): string => join(VARIABLES_DIRECTORY, `${unit}.env`);

/** False in a container, or while an image is being built. Units can then be enabled, but not started. */
export const isSystemdRunning = (): boolean => existsSync('/run/systemd/system');

export function listSchedules(): readonly InstalledSchedule[] {
  const names = existsSync(UNIT_DIRECTORY) ? readdirSync(UNIT_DIRECTORY) : [];
  const units = names.flatMap((name) => /^(talus-backup(?:-\d+)?)\.service$/.exec(name)?.[1] ?? []);
  return units.sort().flatMap((unit) => {
    // The unit of a node that is named "backup" has no such line.
    const comment = readFileSync(unitPath(unit), 'utf8')
      .split('\n')
      .find((line) => line.startsWith(SCHEDULE_COMMENT));
    return comment === undefined ? [] : [{ unit, ...JSON.parse(comment.slice(SCHEDULE_COMMENT.length)) }];
  });
}

export function findBackupUnit(location: string): string | undefined {
  return listSchedules().find((schedule) => schedule.location === location)?.unit;
}

/** Creates or replaces the location's unit, enables and starts it, and returns its name. */
export async function installBackupUnit(service: BackupService): Promise<string> {
  const unit = findBackupUnit(service.schedule.location) ?? unusedUnit();
  await writePrivateFile({ path: variablesPath(unit), text: renderVariables(service.variables) });
  await writeFile(unitPath(unit), renderBackupUnit(unit, service), { mode: 0o644, flush: true });
  systemctl('enable', unit);
  if (isSystemdRunning()) {
    systemctl('daemon-reload');
    systemctl('restart', unit);
  }
  return unit;
}

export async function removeBackupUnit(unit: string): Promise<void> {
  if (isSystemdRunning()) systemctl('stop', unit);
  systemctl('disable', unit);
  for (const path of [variablesPath(unit), unitPath(unit)]) await rm(path, { force: true });
  if (isSystemdRunning()) systemctl('daemon-reload');
}

/** Returns systemd's word for the state, such as `active`. */
export function unitState(unit: string): string {
  if (!isSystemdRunning()) return 'inactive';
  return spawnSync('systemctl', ['is-active', unit], { encoding: 'utf8' }).stdout?.trim() || 'unknown';
}

/** Returns the arguments of `talus backup`. */
export function scheduleArgs({ location, everySeconds, keepDays, tables }: Schedule): readonly string[] {
  return [
    location,
    `--every=${everySeconds}`,
    ...(keepDays === null ? [] : [`--keep-days=${keepDays}`]),
    ...(tables.length === 0 ? [] : [`--tables=${tables.join()}`]),
  ];
}

export function renderBackupUnit(unit: string, { schedule, variables, account }: BackupService): string {
  const directories = isAbsolute(schedule.location) ? [quotePath(schedule.location)] : [];
  const settings = {
    Description: ['Description=Talus backup', ...directories.map((path) => `RequiresMountsFor=${path}`)],
    StateDirectory: directories.map((path) => `ReadWritePaths=${path}`),
    WorkingDirectory: [`EnvironmentFile=${variablesPath(unit)}`],
    Environment: [],
    // The backup must resume however long the cluster or the store has been down.
    StartLimitIntervalSec: ['StartLimitIntervalSec=0'],
    StartLimitBurst: [],
    Restart: ['Restart=always'],
    RestartSec: ['RestartSec=10'],
  };
  // The template's comments describe a node.
  const template = readUnitTemplate().replace(/^#.*\n/gm, '');
  const args = ['backup', ...scheduleArgs(schedule)];
  const text = renderService(template, { args, paths: Object.values(variables), account, settings });
  return `${text}\n${SCHEDULE_COMMENT}${JSON.stringify(schedule)}\n`;
}

/** Between double quotes, systemd follows the shell's rules for escapes. */
export function renderVariables(variables: BackupService['variables']): string {
  return Object.entries(variables)
    .map(([name, value]) => `${name}="${value.replace(/["\\`$]/g, '\\$&')}"\n`)
    .join('');
}

function unusedUnit(): string {
  let unit = 'talus-backup';
  for (let number = 2; existsSync(unitPath(unit)); number++) unit = `talus-backup-${number}`;
  return unit;
}

function systemctl(...args: readonly string[]): void {
  const { status, stderr, error } = spawnSync('systemctl', args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`systemctl ${args.join(' ')} failed: ${error?.message ?? stderr.trim()}`);
}
