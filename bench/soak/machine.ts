/** One machine of the soak test: a `talus init` or `talus join` process with its own loopback ports. */
import { join } from 'node:path';
import type { Child } from '../../testkit/child.js';
import { BANNER } from '../../testkit/local-nodes.js';
import { freePorts } from '../../testkit/ports.js';
import type { SoakOptions } from './options.js';
import { startTalus } from './process.js';

export const HOST = '127.0.0.1';
const OFFSETS = { client: 0, cluster: 100, peer: 200, http: 400, manager: 500, dashboard: 501 };
export const STEP_MS_MAX = 20 * 60_000;

export class Machine {
  readonly dataDir: string;
  /** The node's process. It is undefined while the machine is meant to be down. */
  child: Child | undefined;
  private setupArgs: readonly string[] = [];

  private constructor(
    readonly name: string,
    /** The path of the installed build's launcher. */
    public program: string,
    readonly port: number,
    directory: string,
    private readonly options: SoakOptions,
  ) {
    this.dataDir = join(directory, name);
  }

  static async create(
    name: string,
    program: string,
    directory: string,
    options: SoakOptions,
  ): Promise<Machine> {
    return new Machine(name, program, await freePorts(Object.values(OFFSETS)), directory, options);
  }

  get httpPort(): number {
    return this.port + OFFSETS.http;
  }

  /** Runs `init` or `join` until the node serves clients. Without arguments, repeats the previous command. */
  async start(setupArgs = this.setupArgs): Promise<void> {
    this.setupArgs = setupArgs;
    const { name, port, dataDir, options } = this;
    const flags = { name, machine: name, host: HOST, port, 'manager-port': port + OFFSETS.manager };
    const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, `${value}`]);
    this.child = startTalus(this.program, dataDir, [...setupArgs, ...args], {
      keepStdinOpen: true,
      logFile: `${dataDir}.log`,
      environment: {
        TALUS_STOP_WITH_STDIN: '1',
        TALUS_POOL_BYTES: `${options.poolBytes}`,
        TALUS_BINLOG_BYTES_MAX: `${options.binlogBytes}`,
        TALUS_LOG_TAIL_BYTES: `${options.binlogBytes / 2}`,
        TALUS_SEGMENT_BYTES: `${options.binlogBytes / 16}`,
      },
    });
    await this.child.waitFor(BANNER);
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.assertNoCrash();
    const child = this.child!;
    this.child = undefined;
    const { code } = await child.stop(signal);
    if (signal === 'SIGTERM' && code !== 0) throw new Error(`${this.name} exited with ${code} after SIGTERM`);
  }

  assertNoCrash(): void {
    if (this.child?.isRunning === false)
      throw new Error(`${this.name} exited with ${this.child.code}: ${this.child.output.slice(-1000)}`);
  }

  /** Runs an admin command on this machine and returns its output. Throws if the command fails. */
  async talus(...args: readonly string[]): Promise<string> {
    const child = startTalus(this.program, this.dataDir, args, { logFile: `${this.dataDir}-admin.log` });
    const { code, stdout } = await child.waitForExit(STEP_MS_MAX);
    if (code !== 0)
      throw new Error(`talus ${args.join(' ')} exited with ${code}: ${child.output.slice(-1000)}`);
    return stdout;
  }
}
