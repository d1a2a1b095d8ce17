/**
 * The processes that `talus start` runs: it starts them, watches them, and stops them.
 *
 * A Ctrl-C in the terminal reaches them too, but they leave it to the parent process, which stops them in order (process.ts). Each also ends when its
 * standard input ends, and so when the parent has died in any way. They stay in the parent's session: Linux
 * gives each session an equal share of the cores, whatever the priorities in it, so that one node's compaction would be as
 * important as another node's event loop.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import { type MemoryLimits, memoryLimits } from '../../runtime/memory-limit.js';

/**
 * Number of glibc's heaps in a process. With fewer heaps than threads, the event loop waits for a heap that LevelDB's compaction has locked, and that
 * thread, at the lowest priority, waits for a core: up to 57 ms. glibc's own 8 for each core keep more of what was freed.
 */
const MALLOC_ARENA_MAX = '10';

/**
 * Memory for large values comes in pages of 2 MiB where Linux has them: each page costs a fault, and a value of 60 MB is copied many times on its
 * way (docs/performance.md).
 */
const GLIBC_TUNABLES = 'glibc.malloc.hugetlb=1';

/** libuv's threads read the engine and sync the log. This is their number for all processes that share a machine's cores. */
const DISK_WORKERS = 16;
const DISK_WORKERS_MIN = 4;

/** How many of these threads each of `processes` has. More would slow the event loop, which waits for those that it has just woken (docs/performance.md). */
export function diskWorkers(processCount: number): number {
  return Math.max(DISK_WORKERS_MIN, Math.floor(DISK_WORKERS / processCount));
}

/** Node's own number of V8's helper threads. */
const V8_WORKERS_MAX = 4;

/**
 * Number of V8's helper threads for a process that shares `cores` with others like it. They mark and sweep the heap for a tenth of a second every few
 * seconds, and four of them take two cores from all event loops meanwhile (docs/performance.md).
 */
export function v8Workers(cores: number, processCount: number): number {
  return Math.max(1, Math.min(Math.floor(cores / processCount), V8_WORKERS_MAX));
}

/**
 * Half the size of V8's young generation. What is still alive when it is full is copied, and all that a node loads and writes is. With V8's 16 MiB
 * that is a pause of up to 50 ms where three nodes share two cores, and 24 MiB more for each of them.
 */
const SEMI_SPACE_MIB_MAX = 8;

/** First size of V8's old generation: below it there is no full collection, which takes cores from all processes. */
const OLD_SPACE_MIB = 192;

const MIB = 1 << 20;
/** The heap limit is never set below this, however many processes there are: an idle node must fit. */
const HEAP_MIB_MIN = 128;

/** The percentage of the memory that each of `processes` gets. */
export function memoryPercent(processCount: number): number {
  return Math.max(0.1, Math.floor(1000 / processCount) / 10);
}

/** V8 sizes its heap as if the process had all the memory. These flags fit it to the share of one of `processes`. */
function heapFlags({ totalBytes, heapBytes }: MemoryLimits, processCount: number): Record<string, number> {
  const shareMib = Math.max(HEAP_MIB_MIN, Math.floor(totalBytes / processCount / MIB));
  return {
    'initial-old-space-size': Math.min(OLD_SPACE_MIB, Math.floor(shareMib / 8)),
    ...(shareMib * MIB < heapBytes && { 'max-old-space-size': shareMib }),
  };
}

/** V8's flags for one of `processes` on `cores`, without those that the operator sets in NODE_OPTIONS (`given`). */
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

/** How long a child may take to stop before it is killed. */
const STOP_TIMEOUT_MS = 15_000;

export class ChildProcesses {
  /** Resolves with the last output of the first child that died. */
  readonly failure: Promise<Error>;
  private readonly children = new Map<string, ChildProcess>();
  private fail!: (error: Error) => void;
  private report: ((name: string, exitDescription: string) => void) | undefined;
  private stopping = false;

  private readonly flags: readonly string[];

  /** `processes` is how many of them will run. */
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
    // `close` and not `exit`: by then all of its output has been read.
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

  /** Whether the process is a running child. */
  has(pid: number): boolean {
    return [...this.children.values()].some((child) => child.pid === pid);
  }

  /** From now on a child that dies is reported, and is no failed start. */
  reportExits(report: (name: string, exitDescription: string) => void): void {
    this.report = report;
  }

  /** Asks all children to stop, waits, and kills those that don't. */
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
