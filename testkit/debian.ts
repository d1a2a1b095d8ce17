/**
 * Finds the external programs that tests need, and installs them from Debian where that is allowed.
 *
 * A comparison that cannot run fails and names the missing program. It never passes silently.
 */
import { spawnSync } from 'node:child_process';
import { findProgram } from './child.js';

export type DebianPackage = 'redis-server' | 'redis-tools' | 'etcd-server' | 'chromium';

/** The program that each package provides. */
const PROGRAMS: Readonly<Record<DebianPackage, string>> = {
  'redis-server': 'redis-server',
  'redis-tools': 'redis-cli',
  'etcd-server': 'etcd',
  chromium: 'chromium',
};

/**
 * For each client library, the packages that provide it and its runtime, and a command that succeeds if it is
 * installed.
 */
const LIBRARIES = {
  'python3-redis': { packages: ['python3-redis'], probe: ['/usr/bin/python3', '-c', 'import redis'] },
  'ruby-redis': { packages: ['ruby-redis'], probe: ['ruby', '-e', 'require "redis"'] },
  'php-redis': {
    packages: ['php-redis', 'php-cli'],
    probe: ['php', '-r', 'exit(extension_loaded("redis") ? 0 : 1);'],
  },
  'php-predis': {
    packages: ['php-predis', 'php-cli'],
    probe: ['php', '-r', 'require "Predis/autoload.php";'],
  },
  'libredis-perl': { packages: ['libredis-perl'], probe: ['perl', '-MRedis', '-e', '1'] },
  'lua-redis': { packages: ['lua-redis', 'lua5.1'], probe: ['lua5.1', '-e', 'require "redis"'] },
  'libhiredis-dev': {
    packages: ['libhiredis-dev', 'gcc', 'libc6-dev'],
    probe: ['cc', '-include', 'hiredis/hiredis.h', '-fsyntax-only', '-x', 'c', '/dev/null'],
  },
  'python3-celery': {
    packages: ['python3-celery', 'python3-redis'],
    probe: ['/usr/bin/python3', '-c', 'import celery, redis'],
  },
  'python3-rq': { packages: ['python3-rq'], probe: ['/usr/bin/python3', '-c', 'import rq'] },
  'python3-django-redis': {
    packages: ['python3-django-redis'],
    probe: ['/usr/bin/python3', '-c', 'import django_redis'],
  },
  'python3-channels-redis': {
    packages: ['python3-channels-redis'],
    probe: ['/usr/bin/python3', '-c', 'import channels_redis'],
  },
  'ruby-actioncable': {
    packages: ['ruby-actioncable', 'ruby-redis'],
    probe: ['ruby', '-e', 'require "active_support"; require "action_cable"; require "redis"'],
  },
  'ruby-activesupport': {
    packages: ['ruby-activesupport', 'ruby-redis'],
    probe: ['ruby', '-e', 'require "active_support"; require "redis"'],
  },
  'php-laravel': {
    packages: [
      ...['php-cli', 'php-redis', 'php-illuminate-redis', 'php-illuminate-events'],
      ...['php-illuminate-cache', 'php-illuminate-queue', 'php-illuminate-session'],
    ],
    probe: [
      'php',
      '-r',
      'require "Illuminate/Queue/autoload.php"; require "Illuminate/Session/autoload.php";',
    ],
  },
  'ruby-sidekiq': { packages: ['ruby-sidekiq'], probe: ['ruby', '-e', 'require "sidekiq"'] },
} as const;

export type DebianLibrary = keyof typeof LIBRARIES;

/** Ensures that the library is installed. Otherwise throws an error that says what to install. */
export function requireLibrary(name: DebianLibrary): void {
  const { packages, probe } = LIBRARIES[name];
  const [program, ...args] = probe;
  const isInstalled = (): boolean => spawnSync(program, args, { stdio: 'ignore' }).status === 0;
  if (isInstalled()) return;
  const problem = install(...packages);
  if (!isInstalled())
    throw new Error(`${name} is missing (${problem}): apt-get install ${packages.join(' ')}`);
}

/** Returns the reason why a library is not available, or undefined if it is. */
export function reasonMissing(name: DebianLibrary): string | undefined {
  try {
    requireLibrary(name);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Returns the path of the package's program. Throws an error that says what to install if it is missing. */
export function requireDebian(name: DebianPackage): string {
  const program = PROGRAMS[name];
  const found = findProgram(program);
  if (found !== undefined) return found;
  const problem = install(name);
  const installed = findProgram(program);
  if (installed !== undefined) return installed;
  throw new Error(`${program} is needed and missing (${problem}): apt-get install ${name}`);
}

/**
 * Installs the packages, and returns the reason to report if the program is still missing. RUNLEVEL=1
 * prevents a package from starting its service.
 */
function install(...names: readonly string[]): string {
  if (process.getuid?.() !== 0) return 'not root, so nothing was installed';
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', RUNLEVEL: '1' };
  for (const args of [['update'], ['install', '-y', '--no-install-recommends', ...names]]) {
    const { status, error, stderr } = spawnSync('apt-get', args, { env, encoding: 'utf8' });
    if (status !== 0) return `apt-get ${args[0]}: ${error?.message ?? stderr.trim().split('\n').at(-1)}`;
  }
  return 'the package has no such program';
}
