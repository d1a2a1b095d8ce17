/**
 * Crashable disks for the tree crash tests: an in-memory engine with power losses and process kills, and
 * LevelDB with process kills.
 */
import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Random } from '../../src/runtime/random.js';
import type { Engine } from '../../src/storage/engine/engine.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import type { CrashableDisk } from './tree-crash-scenario.js';

export class MemoryDisk implements CrashableDisk {
  engine: MemoryEngine;
  private isHolding = false;
  private held: (() => void)[] = [];

  constructor() {
    this.engine = new MemoryEngine((label, run) => {
      if (this.isHolding && label.startsWith('engine write')) this.held.push(run);
      else queueMicrotask(run);
    });
  }

  hold(): void {
    this.isHolding = true;
  }

  release(): void {
    this.isHolding = false;
    for (const run of this.held.splice(0)) run();
  }

  async crash(random: Random): Promise<void> {
    const isPowerLoss = random.below(2) === 0;
    this.engine = isPowerLoss ? this.engine.crash(random) : this.engine.kill(random).reopen();
    this.release();
  }
}

/** One in this many crashes reopens LevelDB, which is slow. The other crashes only discard memory. */
const REAL_CRASH_ONE_IN = 8;

export class LevelDisk implements CrashableDisk {
  private number = 0;
  /** The most recent write. LevelDB completes writes in order. */
  private writing: Promise<void> = Promise.resolve();

  private constructor(
    private readonly directory: string,
    private level: Engine,
  ) {}

  get engine(): Engine {
    const { level } = this;
    return {
      get: (key) => level.get(key),
      getMany: (keys) => level.getMany(keys),
      iterate: (range) => level.iterate(range),
      close: () => level.close(),
      write: (batch, options) => {
        this.writing = level.write(batch, options);
        return this.writing;
      },
    };
  }

  static async open(): Promise<LevelDisk> {
    const directory = temporaryDirectory();
    return new LevelDisk(directory, await openLevelEngine(join(directory, '0')));
  }

  hold(): void {}

  release(): void {}

  /** Simulates a process kill by copying the database files as they are, regardless of writes in flight. */
  async crash(random: Random): Promise<void> {
    // Wait for the write in flight, so that it cannot land after the test has read the stored state.
    if (random.below(REAL_CRASH_ONE_IN) > 0) return this.writing;
    const [from, to] = [join(this.directory, `${this.number}`), join(this.directory, `${++this.number}`)];
    await copyConsistently(from, to);
    await this.level.close();
    this.level = await openLevelEngine(to);
    await rm(from, { recursive: true });
  }

  async close(): Promise<void> {
    await this.level.close();
    await rm(this.directory, { recursive: true });
  }
}

/** Copies a database directory. Retries if a background compaction changed the files during the copy. */
async function copyConsistently(from: string, to: string): Promise<void> {
  for (;;) {
    const before = await readdir(from);
    const isComplete = await cp(from, to, { recursive: true }).then(
      () => true,
      () => false,
    );
    if (isComplete && (await readdir(from)).join() === before.join()) return;
    await rm(to, { recursive: true, force: true });
  }
}
