/**
 * Test fixture: a simulated cluster with default node settings and no faults, in which only the test's
 * commands run.
 */
import { nodeConfigSchema, toNodeSettings } from '../../src/node/config/config.js';
import type { Reply } from '../../src/resp/reply.js';
import type { ClientConnection } from '../sim/client-connection.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import { SimCluster } from '../sim/sim-cluster.js';
import { encodeCommand } from '../sim/workload.js';

const REPLY_MS_MAX = 600_000;

export interface Shape {
  readonly machines: number;
  readonly replicas: number;
  readonly slots: number;
}

export class QuietCluster {
  readonly sim: SimCluster;
  private readonly clients = new Map<number, QuietClient>();

  constructor(shape: Shape) {
    const scenario = { ...FAULT_FREE_SCENARIO, ...shape, node: toNodeSettings(nodeConfigSchema.parse({})) };
    this.sim = new SimCluster({ seed: 1, scenario });
  }

  start(): Promise<void> {
    return this.sim.start();
  }

  stop(): void {
    for (const { proc } of this.sim.machines) proc?.kill();
  }

  /** Returns the client with this number, and reconnects it if it was closed. */
  client(number: number): QuietClient {
    const known = this.clients.get(number);
    if (known?.isOpen) return known;
    const client = this.connect();
    this.clients.set(number, client);
    return client;
  }

  connect(machine = 1): QuietClient {
    return new QuietClient(this.sim, machine);
  }
}

/** A client that sends pipelines and waits for their replies. */
export class QuietClient {
  readonly replies: Reply[] = [];
  isOpen = true;
  private readonly connection: ClientConnection;

  constructor(
    private readonly sim: SimCluster,
    machine: number,
  ) {
    this.connection = sim.connect(machine, {
      reply: (reply) => this.replies.push(reply),
      closed: () => {
        this.isOpen = false;
      },
    })!;
  }

  send(commands: readonly (readonly string[])[]): void {
    this.connection.send(Buffer.concat(commands.map(encodeCommand)));
  }

  async execute(commands: readonly (readonly string[])[]): Promise<readonly Reply[]> {
    this.replies.length = 0;
    this.send(commands);
    await this.sim.wait(
      'replies',
      REPLY_MS_MAX,
      () => this.replies.length >= commands.length || !this.isOpen,
    );
    return this.replies;
  }

  /** Waits for `count` replies or messages, and discards them. */
  async receive(count: number): Promise<void> {
    await this.sim.wait('messages', REPLY_MS_MAX, () => this.replies.length >= count);
    this.replies.length = 0;
  }

  close(): void {
    this.isOpen = false;
    this.connection.abort();
  }
}
