/**
 * Talus processes that are started one by one, as on separate machines, with their data in one temporary
 * directory. Each process stops when its standard input closes, so none outlives the test.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TALUS } from './admin.js';
import { Child, type ChildOptions, type Outcome, run } from './child.js';
import { removeDirectory, temporaryDirectory } from './directories.js';

/** A node's number, or a name. */
type Id = number | string;

export interface NodeGroupOptions {
  /** Returns the command that enters a node's network namespace. */
  readonly prefix?: (node: number) => readonly string[];
  /** The Node.js binary. The default is the one that runs this process. */
  readonly runtime?: string;
}

export class NodeGroup {
  readonly directory = temporaryDirectory();
  private readonly children = new Map<Id, Child>();

  constructor(private readonly options: NodeGroupOptions = {}) {}

  /** Every command of the node gets this path in `TALUS_DATA_DIR`. */
  dataDir(id: Id): string {
    return join(this.directory, typeof id === 'number' ? `node-${id}` : id);
  }

  configFile(id: Id): string {
    return `${this.dataDir(id)}.yaml`;
  }

  /** Writes the node's configuration file and returns its path. */
  writeConfig(id: Id, settings: Readonly<Record<string, string | number | boolean>>): string {
    const entries = Object.entries({ 'data-dir': this.dataDir(id), ...settings });
    writeFileSync(this.configFile(id), entries.map(([key, value]) => `${key}: ${value}\n`).join(''));
    return this.configFile(id);
  }

  /** Starts `talus` with these arguments as the node's long-running process. */
  start(id: Id, args: readonly string[], options: ChildOptions = {}): Child {
    const environment = {
      TALUS_DATA_DIR: this.dataDir(id),
      TALUS_STOP_WITH_STDIN: '1',
      ...options.environment,
    };
    const child = new Child(this.command(id, args), {
      showStderr: true,
      ...options,
      environment,
      keepStdinOpen: true,
    });
    this.children.set(id, child);
    return child;
  }

  /** The process that was last started for the node. */
  child(id: Id): Child {
    return this.children.get(id)!;
  }

  /** Runs a `talus` command to completion on the node's machine. */
  talus(id: Id, ...args: readonly string[]): Promise<Outcome> {
    const [program, ...rest] = this.command(id, args);
    return run(program!, rest, { environment: { TALUS_DATA_DIR: this.dataDir(id) } });
  }

  /** Signals these nodes, by default all of them, and waits until they have exited. */
  async kill(
    ids: readonly Id[] = [...this.children.keys()],
    name: NodeJS.Signals = 'SIGKILL',
  ): Promise<void> {
    await Promise.all(ids.map((id) => this.children.get(id)?.stop(name)));
  }

  /** Stops all processes and removes their data. */
  async stop(name: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await this.kill(undefined, name);
    removeDirectory(this.directory);
  }

  private command(id: Id, args: readonly string[]): readonly string[] {
    const { prefix, runtime = process.execPath } = this.options;
    return [...((typeof id === 'number' && prefix?.(id)) || []), runtime, TALUS, ...args];
  }
}
