/**
 * Process supervision for `talus start`: spawns the node and PM processes, monitors them, and stops them.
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
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import { type MemoryLimits, memoryLimits } from '../../runtime/memory-limit.js';

/**
 * Number of glibc malloc arenas per process. With fewer arenas than threads, the event loop can block for up
 * to 57 ms on an arena held by LevelDB's compaction thread, which has the lowest priority and may be waiting
 * for a core. glibc's default of 8 per core retains more freed memory.
 */
const MALLOC_ARENA_MAX = '10';

/**
 * Allocates large values from 2 MiB huge pages where Linux provides them. Every page costs a page fault, and
 * a 60 MB value is copied many times while it is processed (docs/reference/performance.md).
 */
const GLIBC_TUNABLES = 'glibc.malloc.hugetlb=1';

/**
 * Total number of libuv threads for all processes on this machine. These threads read from the storage engine
 * and sync the binlog.
 */
const DISK_WORKERS = 16;
const DISK_WORKERS_MIN = 4;

/**
 * Returns the number of libuv threads per process. More threads would slow down the event loop, which waits
 * for the threads that it has just woken (docs/reference/performance.md).
 */
export function diskWorkers(processCount: number): number {
  return Math.max(DISK_WORKERS_MIN, Math.floor(DISK_WORKERS / processCount));
}

/** The default number of V8 worker threads in Node.js. */
const V8_WORKERS_MAX = 4;

/**
 * Returns the number of V8 worker threads for each of the processes that share `cores`. These threads mark
 * and sweep the heap for about 100 ms every few seconds, and four of them take two cores away from the event
 * loops during that time (docs/reference/performance.md).
 */
export function v8Workers(cores: number, processCount: number): number {
  return Math.max(1, Math.min(Math.floor(cores / processCount), V8_WORKERS_MAX));
}

/**
 * Size of one semi-space, which is half of V8's young generation. When it fills up, V8 copies all live
 * objects, including everything that the node has loaded or written. V8's default of 16 MiB causes pauses of
 * up to 50 ms when three nodes share two cores, and uses 24 MiB more per node.
 */
const SEMI_SPACE_MIB_MAX = 8;

/**
 * Initial size of V8's old generation. Below this size V8 runs no full garbage collection, which would take
 * CPU from all processes.
 */
const OLD_SPACE_MIB = 128;

const MIB = 1 << 20;
/** Minimum heap limit, regardless of the number of processes. An idle node must fit in it. */
const HEAP_MIB_MIN = 128;

/** Returns the percentage of the machine's memory that each process gets. */
export function memoryPercent(processCount: number): number {
  return Math.max(0.1, Math.floor(1000 / processCount) / 10);
}

/**
 * Returns the flags that limit V8's heap to one process's share of memory. By default V8 sizes its heap as if
 * it had the whole machine.
 */
function heapFlags({ totalBytes, heapBytes }: MemoryLimits, processCount: number): Record<string, number> {
  const shareMib = Math.max(HEAP_MIB_MIN, Math.floor(totalBytes / processCount / MIB));
  return {
    'initial-old-space-size': Math.min(OLD_SPACE_MIB, Math.floor(shareMib / 8)),
    ...(shareMib * MIB < heapBytes && { 'max-old-space-size': shareMib }),
  };
}

/** Returns the V8 flags for a child process, omitting any that the operator has set in NODE_OPTIONS. */
export function v8Flags(
  cores: number,
  processCount: number,
  nodeOptions: string,
  memory?: MemoryLimits,
): readonly string[] {
  const flags = {
    'v8-pool-size': v8Workers(cores, processCount),
    'max-semi-space-size': SEMI_SPACE_MIB_MAX,
    'initial-old-space-size': OLD_SPACE_MIB,
    ...(memory && heapFlags(memory, processCount)),
  };
  return Object.entries(flags).flatMap(([name, value]) =>
    new RegExp(`--${name.replaceAll('-', '[-_]')}\\b`).test(nodeOptions) ? [] : [`--${name}=${value}`],
  );
}

/** Time that a child has to shut down gracefully before it is killed. */
const STOP_TIMEOUT_MS = 15_000;

export class ChildProcesses {
  /**
   * Resolves when the first child exits unexpectedly, with an error that contains the last line of its
   * stderr.
   */
  readonly failure: Promise<Error>;
  private readonly children = new Map<string, ChildProcess>();
  private fail!: (error: Error) => void;
  private report: ((name: string, exitDescription: string) => void) | undefined;
  private stopping = false;

  private readonly flags: readonly string[];

  /** `processCount` is the number of processes that will share this machine's CPU and memory. */
  constructor(
    private readonly environment: NodeJS.ProcessEnv,
    private readonly processCount: number,
  ) {
    this.flags = v8Flags(
      availableParallelism(),
      processCount,
      environment.NODE_OPTIONS ?? '',
      memoryLimits(),
    );
    this.failure = new Promise((resolve) => {
      this.fail = resolve;
    });
  }

  start(name: string, args: readonly string[]): void {
    const child = spawn(process.execPath, [...this.flags, join(packageRoot(), 'bin', 'talus.js'), ...args], {
      stdio: ['pipe', 'ignore', 'pipe'],
      env: {
        MALLOC_ARENA_MAX,
        GLIBC_TUNABLES,
        UV_THREADPOOL_SIZE: `${diskWorkers(this.processCount)}`,
        TALUS_MEMORY_PERCENT: `${memoryPercent(this.processCount)}`,
        ...this.environment,
        TALUS_STOP_WITH_STDIN: '1',
        TALUS_STOPPED_BY_PARENT: '1',
      },
    });
    this.children.set(name, child);
    let stderrTail = '';
    child.stderr!.on('data', (chunk: Buffer) => {
      stderrTail = (stderrTail + chunk.toString()).slice(-4096);
    });
    // Unlike `exit`, `close` fires only after all of the child's output has been read.
    child.on('close', (code, signal) => {
      this.children.delete(name);
      if (this.stopping) return;
      const exitDescription = signal === null ? `exited with code ${code}` : `was terminated by ${signal}`;
      const lastLine = stderrTail
        .trim()
        .split('\n')
        .at(-1)
        ?.replace(/^talus: /, '');
      this.fail(new Error(`${name}: ${lastLine || exitDescription}`));
      this.report?.(name, lastLine ? `${exitDescription} (${lastLine})` : exitDescription);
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

  /**
   * Sends SIGTERM to all children and waits for them to exit. Kills any that are still running after
   * `STOP_TIMEOUT_MS`.
   */
  async stop(): Promise<void> {
    this.stopping = true;
    const exits = [...this.children.values()].map(
      (child) => new Promise<void>((resolve) => child.once('close', () => resolve())),
    );
    for (const child of this.children.values()) child.kill('SIGTERM');
    const killTimer = setTimeout(() => {
      for (const child of this.children.values()) child.kill('SIGKILL');
    }, STOP_TIMEOUT_MS);
    await Promise.all(exits);
    clearTimeout(killTimer);
  }
}
