/**
 * Finds the Debian packages that tests need. A test that lacks one is skipped, unless TALUS_TEST_REQUIRE_DEBIAN
 * is set, as it is in CI. `install.sh` installs the packages in `debian-packages.txt`.
 */
import { spawnSync } from 'node:child_process';
import { findProgram, runSync } from './child.js';

/** The program that each package provides. */
const PROGRAMS = {
  'redis-server': 'redis-server',
  'redis-tools': 'redis-cli',
  'etcd-server': 'etcd',
  chromium: 'chromium',
  prometheus: 'promtool',
  openssl: 'openssl',
  iproute2: 'ip',
  nftables: 'nft',
  e2fsprogs: 'mkfs.ext4',
} as const;

export type DebianPackage = keyof typeof PROGRAMS;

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

/** Returns the reason to skip a test that needs the packages, or undefined if all of them are installed. */
export function reasonMissing(...names: readonly (DebianPackage | DebianLibrary)[]): string | undefined {
  const reason = names.map(findProblem).find((problem) => problem !== undefined);
  if (reason !== undefined && process.env.TALUS_TEST_REQUIRE_DEBIAN) throw new Error(reason);
  return reason;
}

/** Returns the path of the package's program. Throws an error that says what to install if it is missing. */
export function requireDebian(name: DebianPackage): string {
  const path = findProgram(PROGRAMS[name]);
  if (path === undefined) throw new Error(notInstalled(PROGRAMS[name], [name]));
  return path;
}

function findProblem(name: DebianPackage | DebianLibrary): string | undefined {
  if (isLibrary(name)) {
    const { packages, probe } = LIBRARIES[name];
    const { status } = spawnSync(probe[0], probe.slice(1), { stdio: 'ignore' });
    return status === 0 ? undefined : notInstalled(name, packages);
  }
  if (findProgram(PROGRAMS[name]) === undefined) return notInstalled(PROGRAMS[name], [name]);
  // Replies are compared byte for byte, and differ between versions of Redis.
  if (name === 'redis-server' && !runSync(name, ['--version']).includes(' v=7.0.'))
    return 'redis-server is not version 7.0. Put that version, which Debian 12 packages, first on the PATH.';
  return undefined;
}

function isLibrary(name: string): name is DebianLibrary {
  return name in LIBRARIES;
}

function notInstalled(what: string, packages: readonly string[]): string {
  return `${what} is not installed. Run: apt-get install ${packages.join(' ')}`;
}
