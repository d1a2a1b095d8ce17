/**
 * Limits the page cache of a server's files without privileges. Each time the server has read or written that many bytes
 * on the device, `vmtouch` evicts all its files. On average they therefore have half the limit.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { findProgram, run } from '../../testkit/child.js';
import { Unavailable } from '../servers/system.js';

const POLL_MS = 100;

interface Owner {
  readonly pid: number;
  readonly directory: string;
}

/** Runs `work` under the limit, starting with an empty cache. The process must not restart in the meantime. */
export async function withPageCacheLimit<Result>(
  { pid, directory }: Owner,
  limitBytes: number | undefined,
  work: () => Promise<Result>,
): Promise<Result> {
  if (limitBytes === undefined) return work();
  if (findProgram('vmtouch') === undefined) throw new Unavailable('vmtouch is not installed');
  let evictedAtBytes = 0;
  const evict = async (): Promise<void> => {
    evictedAtBytes = readDeviceBytes(pid);
    await run('vmtouch', ['-e', '-q', directory]);
  };
  await evict();
  let isRunning = true;
  const working = work().finally(() => {
    isRunning = false;
  });
  const enforce = async (): Promise<void> => {
    for (; isRunning; await sleep(POLL_MS))
      if (readDeviceBytes(pid) - evictedAtBytes >= limitBytes) await evict();
  };
  return (await Promise.all([working, enforce()]))[0];
}

function readDeviceBytes(pid: number): number {
  const counters = readFileSync(`/proc/${pid}/io`, 'utf8').matchAll(/^(?:read|write)_bytes: (\d+)$/gm);
  return [...counters].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

/** Reads all files into the page cache, if `vmtouch` is installed. Some virtual machines reclaim idle pages. */
export async function fillPageCache({ directory }: Owner): Promise<void> {
  if (findProgram('vmtouch') !== undefined) await run('vmtouch', ['-t', '-q', directory]);
}
