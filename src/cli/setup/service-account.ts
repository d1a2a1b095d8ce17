/**
 * Chooses the user and the capabilities of a node's systemd service, and tests them with a trial run.
 *
 * The service runs as the user who created the node, without capabilities. Root without capabilities cannot enter another user's private home
 * directory, where nvm and local installs keep Node.js and Talus. Only in that case the service keeps the capability to read files.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import type { MachineFiles } from '../config/node-directory.js';

export interface ServiceAccount {
  readonly uid: number;
  readonly gid: number;
  /** Whether the service keeps READ_ALL_FILES. */
  readonly readsAllFiles: boolean;
  /** Lines for the operator. */
  readonly notes: readonly string[];
}

export const ROOT: ServiceAccount = { uid: 0, gid: 0, readsAllFiles: false, notes: [] };
export const READ_ALL_FILES = 'CAP_DAC_READ_SEARCH';
/** The command that starts Talus, independent of PATH. */
export const PROGRAM = [process.execPath, join(packageRoot(), 'bin', 'talus.js')];

const TRIAL_TIMEOUT_MS = 60_000;

/** Throws with the reason if the service could not start. */
export function chooseAccount(files: MachineFiles): ServiceAccount {
  const { uid, gid } = existsSync(files.own) ? statSync(files.own) : ROOT;
  const plain = { ...ROOT, uid, gid };
  if (tryAs(plain, ['true']) !== undefined)
    return { ...plain, notes: ['The unit is untested, because setpriv cannot drop privileges here.'] };
  let obstacle = findObstacle(plain, files);
  if (obstacle === undefined) return plain;
  const note = `The service keeps ${READ_ALL_FILES}, because its files are in another user's private directory.`;
  const reader = { ...plain, readsAllFiles: true, notes: [note] };
  if (uid === 0) obstacle = findObstacle(reader, files);
  if (obstacle === undefined) return reader;
  const user = uid === 0 ? 'root with restricted privileges' : `user ${uid}, who owns the node`;
  throw new Error(
    `nothing was changed, because the service could not start. It runs as ${user}, and ${obstacle}`,
  );
}

function findObstacle(account: ServiceAccount, { folder }: MachineFiles): string | undefined {
  const failure = tryAs(account, [...PROGRAM, '--version']);
  if (failure !== undefined)
    return `cannot run ${PROGRAM.join(' ')} (${failure}): install Node.js and Talus where all users can read them, for example below /usr/local`;
  let nearest = folder;
  while (!existsSync(nearest)) nearest = dirname(nearest);
  // Node.js checks the access, because the shell's `test` assumes that root may do anything.
  const script =
    nearest === folder ? 'fs.rmdirSync(fs.mkdtempSync(process.argv[1]))' : 'process.chdir(process.argv[1])';
  if (tryAs(account, [process.execPath, '--eval', script, `${nearest}/`]) === undefined) return undefined;
  return `has no access to ${nearest}: change the owner of that directory, or choose another --data-dir`;
}

/** Runs the command with the service's privileges. Returns why it failed, or undefined if it succeeded. */
function tryAs({ uid, gid, readsAllFiles }: ServiceAccount, command: readonly string[]): string | undefined {
  const capabilities = readsAllFiles ? '-all,+dac_read_search' : '-all';
  const identity = [`--reuid=${uid}`, `--regid=${gid}`, uid === 0 ? '--clear-groups' : '--init-groups'];
  // Capabilities are dropped at the first exec, so `env` comes before the command.
  const args = [...identity, `--bounding-set=${capabilities}`, '--inh-caps=-all', 'env', ...command];
  const options = { cwd: '/', env: { PATH: process.env.PATH }, timeout: TRIAL_TIMEOUT_MS };
  const { status, stderr, error } = spawnSync('setpriv', args, { ...options, encoding: 'utf8' });
  if (status === 0) return undefined;
  return error?.message ?? /^.*(Error|denied).*$/m.exec(stderr)?.[0].trim() ?? `exit code ${status}`;
}
