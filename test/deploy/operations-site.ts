/**
 * The machines on which the operator's guides are run: node-1 to node-5 at 10.0.0.1 to 10.0.0.5, each with its
 * own network namespace, host name and /var/lib/talus. They share the operator's working directory,
 * /etc/talus and /mnt/backup. Must be created inside `runIsolated`.
 */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Child } from '../../testkit/child.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { eventually } from '../../testkit/wait.js';
import { Machine, makeNetwork } from './machines.js';

const MACHINES = 5;
const TIMEOUT_MS = 120_000;
const RETRY_MS = 500;
const LOGGED_CHARACTERS = 800;
/** redis-cli exits with 0 after an error reply. */
const ERROR_REPLY = /^(\S+: )?(\(error\) )?(ERR|NOAUTH|NOPERM|WRONGPASS|DENIED|CLUSTERDOWN) |^AUTH failed/m;

export interface Expectation {
  /** The output must match. */
  readonly prints?: RegExp;
  /** The command must exit with 1. */
  readonly fails?: boolean;
  readonly input?: string;
}

export class Site {
  readonly home = makeNetwork([]);
  /** The environment of the operator's shell. */
  readonly env: NodeJS.ProcessEnv = { ...process.env, HOME: this.home };
  readonly network: Namespaces;
  private readonly machines = new Map<number, Machine>();
  private readonly running = new Map<string, Child>();
  private joinToken = '';

  constructor() {
    this.network = Namespaces.create(MACHINES, '10.0.0');
    for (let number = 1; number <= MACHINES; number++) this.reinstall(number);
  }

  /** Gives the machine an empty disk. */
  reinstall(number: number): void {
    const old = this.machines.get(number);
    if (old !== undefined) rmSync(old.disk, { recursive: true });
    this.machines.set(number, new Machine(this.home, `node-${number}`, this.network.prefix(number)));
  }

  writeFile(name: string, text: string): void {
    writeFileSync(join(this.home, name), text);
  }

  async run(number: number, command: string, { prints, fails, input }: Expectation = {}): Promise<string> {
    this.writeFile('input', input ?? '');
    const run = this.spawn(number, `{ ${command}\n} < input`, command);
    await this.waitFor(run, command, () => run.code !== undefined);
    assert.equal(run.code, fails ? 1 : 0, `${command}: ${run.output}`);
    if (!fails) assert.doesNotMatch(run.output, ERROR_REPLY, command);
    if (prints !== undefined) assert.match(run.output, prints, command);
    return run.output;
  }

  /** Repeats a command until its output matches. */
  async poll(number: number, command: string, expected: RegExp): Promise<void> {
    for (const deadlineMs = Date.now() + TIMEOUT_MS; ; await sleep(RETRY_MS)) {
      const run = this.spawn(number, command);
      await run.waitForExit(TIMEOUT_MS);
      if (expected.test(run.output)) return console.log(`node-${number}$ ${command}\n${run.output}`);
      assert.ok(Date.now() < deadlineMs, `${command} never printed ${expected}: ${run.output}`);
    }
  }

  /** Starts a process that runs until `stop(name)`, and waits until it has printed `ready`. */
  async start(name: string, number: number, command: string, ready: RegExp = /^/): Promise<void> {
    assert.ok(!this.running.has(name), `${name} is running already`);
    const run = this.spawn(number, command, command);
    this.running.set(name, run);
    await this.waitFor(run, command, () => ready.test(run.output) || run.code !== undefined);
    assert.equal(run.code, undefined, `${command} exited: ${run.output}`);
  }

  async stop(name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<string> {
    const run = this.running.get(name);
    assert.ok(run !== undefined && run.code === undefined, `${name} is not running: ${run?.output}`);
    this.running.delete(name);
    await run.stop(signal);
    return run.output;
  }

  /** Destroys all machines' processes and disks. */
  async loseEverything(): Promise<void> {
    for (const name of [...this.running.keys()]) await this.stop(name, 'SIGKILL');
    for (const number of this.machines.keys()) this.reinstall(number);
  }

  private spawn(number: number, command: string, logged?: string): Child {
    if (logged !== undefined) console.log(`node-${number}$ ${logged}`);
    const script = command.replace('<join-token>', this.joinToken);
    return this.machines.get(number)!.start(script, this.env);
  }

  private async waitFor(run: Child, command: string, isDone: () => boolean): Promise<void> {
    await eventually(() => `${command}: ${run.output}`, isDone, TIMEOUT_MS);
    this.joinToken = /\bt1_[\w-]+/.exec(run.output)?.[0] ?? this.joinToken;
    console.log(run.output.slice(-LOGGED_CHARACTERS));
  }
}
