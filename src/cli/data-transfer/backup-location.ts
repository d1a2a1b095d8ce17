/** What the backup commands share: opening a location, and reporting to the operator. */
import type { Inventory } from '../../backup/restore/inventory.js';
import type { BackupStore } from '../../backup/store.js';
import { setPrivateUmask } from '../../runtime/directory-permissions.js';
import { type Env, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { ProgressLine } from '../common/progress-line.js';

export interface BackupLocation {
  readonly location: string;
  readonly store: BackupStore;
  readonly env: Env;
  readonly progress: ProgressLine;
  readonly note: (text: string) => void;
}

const MIB = 1 << 20;

export async function withLocation(
  location: string,
  use: (opened: BackupLocation) => Promise<void>,
): Promise<void> {
  const env = systemEnv(silentLog);
  const progress = new ProgressLine(env);
  const note = (text: string): void => progress.print(`talus: ${text}`);
  const { openBackupStore } = await import('../../backup/open-store.js');
  setPrivateUmask();
  await use({ location, store: openBackupStore(location, env, note), env, progress, note }).finally(() =>
    progress.clear(),
  );
}

export async function openInventory({ location, store, note }: BackupLocation): Promise<Inventory> {
  const { Inventory } = await import('../../backup/restore/inventory.js');
  const inventory = await Inventory.open(store, note);
  if (inventory.records.length + inventory.manifests.length === 0)
    throw new Error(`no backup found at ${location}`);
  return inventory;
}

export function printResult({ progress }: BackupLocation, result: object | string): void {
  progress.clear();
  process.stdout.write(`${typeof result === 'string' ? result : JSON.stringify(result, undefined, 2)}\n`);
}

export function isoTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

export function formatMib(bytes: number): string {
  return `${(bytes / MIB).toFixed(2)} MiB`;
}
