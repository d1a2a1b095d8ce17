/**
 * Chooses the user and capabilities of a systemd service, and verifies them with a test run.
 *
 * The service runs as the user who created the node, without capabilities. Without capabilities, even root
 * cannot enter another user's private home directory, which is where nvm and local installs put Node.js and
 * Talus. Only in that case does the service keep the capability to read all files.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import type { NodePaths } from '../config/node-directory.js';

export interface ServiceAccount {
  readonly uid: number;
  readonly gid: number;
  /** Whether the service keeps the `READ_ALL_FILES` capability. */
  readonly readsAllFiles: boolean;
  /** Messages to print for the operator. */
  readonly notes: readonly string[];
}

type Owner = Pick<ServiceAccount, 'uid' | 'gid'>;

export const ROOT: ServiceAccount = { uid: 0, gid: 0, readsAllFiles: false, notes: [] };
export const READ_ALL_FILES = 'CAP_DAC_READ_SEARCH';
/** The command that starts Talus, independent of PATH. */
export const TALUS_COMMAND = [process.execPath, join(packageRoot(), 'bin', 'talus.js')];

const TEST_RUN_TIMEOUT_MS = 60_000;

/**
 * Returns the least privileged account that can run the service. Throws if the service would fail to start.
 */
export function chooseAccount(
  { uid, gid }: Owner,
  findProblem: (account: ServiceAccount) => string | undefined,
): ServiceAccount {
  const unprivileged = { ...ROOT, uid, gid };
  if (!canRunAs(unprivileged))
    return {
      ...unprivileged,
      notes: ['The unit was not tested, because setpriv cannot drop privileges on this system.'],
    };
  let problem = findProgramProblem(unprivileged) ?? findProblem(unprivileged);
  if (problem === undefined) return unprivileged;
  const note = `The service retains the ${READ_ALL_FILES} capability, because its files are in another user's private directory.`;
  const withReadAccess = { ...unprivileged, readsAllFiles: true, notes: [note] };
  if (uid === 0) problem = findProgramProblem(withReadAccess) ?? findProblem(withReadAccess);
  if (problem === undefined) return withReadAccess;
  const user = uid === 0 ? 'root with restricted privileges' : `the node's owner (uid ${uid})`;
  throw new Error(
    `the service would fail to start, so nothing was changed. It runs as ${user} and ${problem}`,
  );
}

/** Returns the user who created a node, given one of its credential files, or root if there is none. */
export function ownerOf(path: string | undefined): Owner {
  return path !== undefined && existsSync(path) ? statSync(path) : ROOT;
}

export function homeOf(uid: number | string): string | undefined {
  return spawnSync('getent', ['passwd', `${uid}`], { encoding: 'utf8' }).stdout?.split(':')[5];
}

export function canRunAs(account: ServiceAccount): boolean {
  return tryRunAs(account, ['true']) === undefined;
}

function findProgramProblem(account: ServiceAccount): string | undefined {
  const failure = tryRunAs(account, [...TALUS_COMMAND, '--version']);
  if (failure === undefined) return undefined;
  return `cannot run ${TALUS_COMMAND.join(' ')} (${failure}): install Node.js and Talus where all users can read them, for example under /usr/local`;
}

export function findDirectoryProblem(account: ServiceAccount, { directory }: NodePaths): string | undefined {
  let nearest = directory;
  while (!existsSync(nearest)) nearest = dirname(nearest);
  // Use Node.js to check access, because the shell's `test` assumes that root can access everything.
  const script =
    nearest === directory
      ? 'fs.rmdirSync(fs.mkdtempSync(process.argv[1]))'
      : 'process.chdir(process.argv[1])';
  if (tryRunAs(account, [process.execPath, '--eval', script, `${nearest}/`]) === undefined) return undefined;
  return `cannot access ${nearest}: change the owner of that directory, or use a different --data-dir`;
}

/**
 * Runs the command with the service's privileges. Returns the reason if it fails, or undefined if it
 * succeeds.
 */
export function tryRunAs(
  { uid, gid, readsAllFiles }: ServiceAccount,
  command: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): string | undefined {
  const capabilities = readsAllFiles ? '-all,+dac_read_search' : '-all';
  const identity = [`--reuid=${uid}`, `--regid=${gid}`, uid === 0 ? '--clear-groups' : '--init-groups'];
  // Capabilities are dropped at the first exec, so `env` comes before the command.
  const args = [...identity, `--bounding-set=${capabilities}`, '--inh-caps=-all', 'env', ...command];
  const options = { cwd: '/', env: { PATH: process.env.PATH, ...variables }, timeout: TEST_RUN_TIMEOUT_MS };
  const { status, stderr, error } = spawnSync('setpriv', args, { ...options, encoding: 'utf8' });
  if (status === 0) return undefined;
  if (error !== undefined) return error.message;
  const line = stderr.match(/(?<=^talus: ).*/gm)?.at(-1) ?? /^.*(Error|denied).*$/m.exec(stderr)?.[0];
  return line?.trim() ?? `exit code ${status}`;
}
