/**
 * Process supervision for `talus start` and for machines that run several nodes (`supervisor.ts`): spawns the
 * node and PM processes, monitors them, and stops them.
 *
 * Ctrl-C in the terminal also reaches the children, but they ignore it and wait for the parent to stop them
 * in order (`process.ts`). Each child also exits when its standard input closes, so it never outlives the
 * parent, even if the parent crashes.
 *
 * The children stay in the parent's session. Linux gives every session an equal share of the CPU regardless
 * of the priorities within it, so with separate sessions one node's compaction would compete equally with
 * another node's event loop.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import { SMALL_NODE_BYTES_MAX, SMALL_NODE_GLIBC_TUNABLES } from '../../runtime/memory/garbage-monitor.js';
import { type MemoryLimits, memoryLimits } from '../../runtime/memory-limit.js';

/**
 * Number of glibc malloc arenas per process. With fewer arenas than threads, the event loop can block for up
 * to 57 ms on an arena held by LevelDB's compaction thread, which has the lowest priority and may be waiting
 * for a core. glibc's default of 8 per core retains more freed memory.
 */
const MALLOC_ARENA_MAX = '10';

/**
 * Allocates large values from 2 MiB huge pages where Linux provides them. Every page costs a page fault, and
 * a 60 MB value is copied many times while it is processed.
 */
const HUGE_PAGES = 'glibc.malloc.hugetlb=1';
/** Without fixed thresholds, glibc raises them until each arena keeps up to 64 MiB, such as the memory of flushed memtables. */
const GLIBC_TUNABLES = `${HUGE_PAGES}:glibc.malloc.mmap_threshold=2097152:glibc.malloc.trim_threshold=2097152`;

/**
 * Total number of libuv threads for all processes on this machine. These threads read from the storage engine
 * and sync the binlog.
 */
const DISK_WORKERS = 16;
const DISK_WORKERS_MIN = 4;

/**
 * Returns the number of libuv threads per process. More threads would slow down the event loop, which waits
 * for the threads that it has just woken.
 */
export function diskWorkers(processCount: number, total = DISK_WORKERS): number {
  return Math.max(DISK_WORKERS_MIN, Math.floor(total / processCount));
}

/** Size of one semi-space, which is half of V8's young generation. V8's default is faster, but takes more memory. */
const SEMI_SPACE_MIB_MAX = 8;

const MIB = 1 << 20;
/** Minimum heap limit, regardless of the number of processes. An idle node must fit in it. */
const HEAP_MIB_MIN = 128;

/** Returns the percentage of the machine's memory that each process gets. */
export function memoryPercent(processCount: number, totalPercent = 100): number {
  return Math.max(0.1, Math.floor((10 * totalPercent) / processCount) / 10);
}

/**
 * Returns the flags that limit V8's heap to one process's share of memory. By default V8 sizes its heap as if
 * it had the whole machine.
 */
function heapFlags({ totalBytes, heapBytes }: MemoryLimits, processCount: number): Record<string, number> {
  const shareMib = Math.max(HEAP_MIB_MIN, Math.floor(totalBytes / processCount / MIB));
  return shareMib * MIB < heapBytes ? { 'max-old-space-size': shareMib } : {};
}

/** Returns the V8 flags for a child process, omitting any that the operator has set in NODE_OPTIONS. */
export function v8Flags(processCount: number, nodeOptions: string, memory?: MemoryLimits): readonly string[] {
  const flags = {
    'max-semi-space-size': SEMI_SPACE_MIB_MAX,
    ...(memory && heapFlags(memory, processCount)),
  };
  return Object.entries(flags).flatMap(([name, value]) =>
    new RegExp(`--${name.replaceAll('-', '[-_]')}\\b`).test(nodeOptions) ? [] : [`--${name}=${value}`],
  );
}

/** Time that a child has to shut down gracefully before it is killed. */
const STOP_TIMEOUT_MS = 15_000;

const RESTART_DELAY_MS_MIN = 250;
const RESTART_DELAY_MS_MAX = 30_000;
/** A child that has run for this long is restarted after the minimum delay again. */
const STABLE_UPTIME_MS = 60_000;

/** Returns the delay before a child is restarted, with exponential backoff while it keeps exiting. */
export function restartDelayMs(previousDelayMs: number, uptimeMs: number): number {
  if (uptimeMs >= STABLE_UPTIME_MS) return RESTART_DELAY_MS_MIN;
  return Math.min(RESTART_DELAY_MS_MAX, Math.max(RESTART_DELAY_MS_MIN, 2 * previousDelayMs));
}

/**
 * Options for long-running children. They are restarted when they exit, have an IPC channel, and write to
 * this process's standard error.
 */
export interface Supervision {
  /** The percentage of the machine's memory that the children share. */
  readonly memoryPercent: number;
  readonly stopTimeoutMs: number;
  onSpawn(name: string, child: ChildProcess): void;
  /** `restartDelayMs` is undefined if the child was stopped on purpose. */
  onExit(name: string, exitDescription: string, restartDelayMs: number | undefined): void;
}

export class ChildProcesses {
  private readonly failed = Promise.withResolvers<Error>();
  /**
   * Resolves when the first child exits unexpectedly, with an error that contains the last line of its
   * stderr.
   */
  readonly failure = this.failed.promise;
  private readonly children = new Map<string, ChildProcess>();
  private readonly restartTimers = new Map<string, NodeJS.Timeout>();
  /** The children that have been asked to stop, with a promise that resolves when each has exited. */
  private readonly exits = new Map<string, Promise<void>>();
  private report: ((name: string, exitDescription: string) => void) | undefined;
  private stopping = false;

  private readonly flags: readonly string[];

  /** `processCount` is the number of processes that will share this machine's CPU and memory. */
  constructor(
    private readonly environment: NodeJS.ProcessEnv,
    private readonly processCount: number,
    private readonly supervision?: Supervision,
  ) {
    const limits = memoryLimits();
    this.flags = v8Flags(processCount, environment.NODE_OPTIONS ?? '', {
      ...limits,
      totalBytes: (limits.totalBytes * (supervision?.memoryPercent ?? 100)) / 100,
    });
  }

  /** Starts a child, unless one with this name is running or about to be restarted. */
  start(name: string, args: readonly string[]): void {
    if (!this.stopping && !this.children.has(name) && !this.restartTimers.has(name))
      this.launch(name, args, 0);
  }

  private launch(name: string, args: readonly string[], previousDelayMs: number): void {
    const { supervision } = this;
    const startedAtMs = performance.now();
    const child = this.spawn(args);
    this.children.set(name, child);
    let lastLine = '';
    // If the process cannot be created, `close` follows this event.
    child.on('error', ({ message }) => {
      lastLine = message;
    });
    child.stdin?.on('error', () => {});
    if (child.stderr)
      createInterface({ input: child.stderr }).on('line', (line) => {
        if (line.trim() !== '') lastLine = line.trim().replace(/^talus: /, '');
        if (supervision !== undefined) process.stderr.write(`${line}\n`);
      });
    // Unlike `exit`, `close` fires only after all of the child's output has been read.
    child.on('close', (code, signal) => {
      this.children.delete(name);
      const status = signal === null ? `exited with code ${code}` : `was terminated by ${signal}`;
      // A line in JSON is an ordinary log entry, not the reason for the exit.
      const reason = lastLine.startsWith('{') ? '' : lastLine;
      const exitDescription = reason ? `${status} (${reason})` : status;
      if (this.exits.delete(name)) return supervision?.onExit(name, exitDescription, undefined);
      this.failed.resolve(new Error(`${name}: ${reason || status}`));
      this.report?.(name, exitDescription);
      if (supervision === undefined) return;
      const delayMs = restartDelayMs(previousDelayMs, performance.now() - startedAtMs);
      const restart = (): void => {
        this.restartTimers.delete(name);
        this.launch(name, args, delayMs);
      };
      this.restartTimers.set(name, setTimeout(restart, delayMs));
      supervision.onExit(name, exitDescription, delayMs);
    });
    if (child.pid !== undefined) supervision?.onSpawn(name, child);
  }

  private spawn(args: readonly string[]): ChildProcess {
    const percent = this.supervision === undefined ? this.environment.TALUS_MEMORY_PERCENT : undefined;
    const share = Number(percent ?? memoryPercent(this.processCount, this.supervision?.memoryPercent)) / 100;
    const isSmall = share * memoryLimits().totalBytes <= SMALL_NODE_BYTES_MAX;
    // The images and systemd units of all releases set a default too, so only another value is the operator's choice.
    const tunables = this.environment.GLIBC_TUNABLES ?? GLIBC_TUNABLES;
    const defaultTunables = isSmall ? SMALL_NODE_GLIBC_TUNABLES : GLIBC_TUNABLES;
    return spawn(process.execPath, [...this.flags, join(packageRoot(), 'bin', 'talus.js'), ...args], {
      stdio: ['pipe', 'ignore', 'pipe', ...(this.supervision === undefined ? [] : ['ipc' as const])],
      env: {
        MALLOC_ARENA_MAX,
        UV_THREADPOOL_SIZE: `${diskWorkers(this.processCount)}`,
        TALUS_MEMORY_PERCENT: `${memoryPercent(this.processCount)}`,
        ...this.environment,
        GLIBC_TUNABLES: [GLIBC_TUNABLES, HUGE_PAGES].includes(tunables) ? defaultTunables : tunables,
        TALUS_STOP_WITH_STDIN: '1',
        TALUS_STOPPED_BY_PARENT: '1',
      },
    });
  }

  /** Returns true if `pid` belongs to a running child. */
  has(pid: number): boolean {
    return [...this.children.values()].some((child) => child.pid === pid);
  }

  /**
   * Registers a callback for children that exit unexpectedly. Call it once startup has finished, when an exit
   * no longer means a failed start.
   */
  reportExits(report: (name: string, exitDescription: string) => void): void {
    this.report = report;
  }

  /** Stops all children and waits for them to exit. */
  async stop(): Promise<void> {
    this.stopping = true;
    const names = [...this.children.keys(), ...this.restartTimers.keys()];
    await Promise.all(names.map((name) => this.stopOne(name)));
  }

  /** Stops a child without restarting it. Kills it if it does not shut down in time. */
  async stopOne(name: string): Promise<void> {
    clearTimeout(this.restartTimers.get(name));
    this.restartTimers.delete(name);
    const child = this.children.get(name);
    if (child === undefined || this.exits.has(name)) return this.exits.get(name);
    const exit = new Promise<void>((resolve) => child.once('close', () => resolve()));
    this.exits.set(name, exit);
    // systemd sends SIGTERM to every process of a service, and a second signal would abort the child's
    // graceful shutdown. Closing its standard input does not count as one.
    if (this.supervision === undefined) child.kill('SIGTERM');
    else child.stdin?.end();
    const timeoutMs = this.supervision?.stopTimeoutMs ?? STOP_TIMEOUT_MS;
    const killTimer = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
    await exit;
    clearTimeout(killTimer);
  }
}
