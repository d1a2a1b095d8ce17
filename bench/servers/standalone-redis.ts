/** A single `redis-server` in a temporary directory. Like a Talus node, it syncs its log on every write. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../testkit/ports.js';
import { PipelinedClient } from '../load/pipelined-client.js';
import { startServer } from './start-server.js';

export interface StandaloneRedis {
  readonly port: number;
  readonly pid: number;
  client(): Promise<PipelinedClient>;
  stop(): Promise<void>;
}

export async function startRedis(): Promise<StandaloneRedis> {
  const port = await freePorts([0]);
  const directory = mkdtempSync(join(tmpdir(), 'talus-redis-'));
  const removeData = (): void => rmSync(directory, { recursive: true, force: true });
  const args = [
    '--port',
    `${port}`,
    '--dir',
    directory,
    '--save',
    '',
    '--appendonly',
    'yes',
    '--appendfsync',
    'always',
  ];
  process.once('exit', removeData);
  const child = await startServer('redis-server', args, /Ready to accept connections/);
  const stop = (): Promise<void> => child.stop('SIGKILL').then(removeData);
  return { port, pid: child.pid, client: () => PipelinedClient.open(port), stop };
}
