/** Finds the process that owns one end of a loopback TCP connection, using /proc. */
import { readFileSync } from 'node:fs';
import { listOpenFiles } from '../testkit/processes.js';

const LOCAL = 1;
const REMOTE = 2;
const INODE = 9;

/**
 * Returns the pid whose socket is bound to `port` and connected to `peerPort`, or undefined if none of `pids`
 * has such a socket open.
 */
export function findSocketOwner(port: number, peerPort: number, pids: readonly number[]): number | undefined {
  const inode = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .find((fields) => portOf(fields[LOCAL]) === port && portOf(fields[REMOTE]) === peerPort)?.[INODE];
  return inode === undefined ? undefined : pids.find((pid) => hasOpenFile(pid, `socket:[${inode}]`));
}

function portOf(address: string | undefined): number {
  return Number.parseInt(address?.split(':')[1] ?? '', 16);
}

function hasOpenFile(pid: number, target: string): boolean {
  try {
    return listOpenFiles(pid).includes(target);
  } catch {
    // The process has exited.
    return false;
  }
}
