/**
 * Client libraries in other languages, from Debian's packages. Each runs as a small program that prints one
 * line per event (see worker.ts).
 */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child, runSync } from '../../testkit/child.js';
import type { DebianLibrary } from '../../testkit/debian.js';
import { Worker } from './worker.js';

export type Mode = 'single' | 'cluster';

export interface Program {
  readonly library: DebianLibrary;
  readonly modes: readonly Mode[];
  /** Returns the command that runs the program. `directory` is for build output. */
  command(directory: string): readonly string[];
}

const file = (name: string): string => join(packageRoot(), 'test', 'clients', 'programs', name);

export const PROGRAMS: readonly Program[] = [
  {
    library: 'python3-redis',
    modes: ['single', 'cluster'],
    command: () => ['/usr/bin/python3', file('redis_py.py')],
  },
  { library: 'ruby-redis', modes: ['single', 'cluster'], command: () => ['ruby', file('redis_rb.rb')] },
  { library: 'php-redis', modes: ['single', 'cluster'], command: () => ['php', file('phpredis.php')] },
  { library: 'libredis-perl', modes: ['single'], command: () => ['perl', file('perl_redis.pl')] },
  { library: 'lua-redis', modes: ['single'], command: () => ['lua5.1', file('lua_redis.lua')] },
  { library: 'libhiredis-dev', modes: ['single'], command: buildHiredis },
];

function buildHiredis(directory: string): readonly string[] {
  const program = join(directory, 'hiredis');
  runSync('cc', ['-o', program, file('hiredis.c'), '-lhiredis']);
  return [program];
}

export function startProgram(program: Program, mode: Mode, port: number, directory: string): Worker {
  const worker = new Worker(`${program.library}-${mode}`);
  const child = new Child([...program.command(directory), String(port), worker.name, mode], {
    onOutput: (text, stream) => {
      if (stream === 'stderr') worker.problem = (worker.problem + text).slice(-2000);
    },
  });
  worker.end = () => child.signal('SIGKILL');
  createInterface({ input: child.process.stdout! }).on('line', (line) => worker.handleLine(line));
  return worker;
}
