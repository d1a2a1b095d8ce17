/** A whole cluster in this process, with a node's own settings and no faults, in the simulator's time: nothing runs but what is asked for. */
import { nodeConfigSchema, toNodeSettings } from '../../src/node/config/config.js';
import type { Reply } from '../../src/resp/reply.js';
import { QUIET_WORLD } from '../sim/crash-script.js';
import type { ClientConnection } from '../sim/sim-client.js';
import { encodeCommand } from '../sim/workload.js';
import { World } from '../sim/world.js';

const REPLY_MS_MAX = 600_000;

export interface Shape {
  readonly machines: number;
  readonly replicas: number;
  readonly slots: number;
}

export class QuietCluster {
  readonly world: World;
  private readonly clients = new Map<number, QuietClient>();

  constructor(shape: Shape) {
    const scenario = { ...QUIET_WORLD, ...shape, node: toNodeSettings(nodeConfigSchema.parse({})) };
    this.world = new World({ seed: 1, scenario });
  }

  start(): Promise<void> {
    return this.world.start();
  }

  stop(): void {
    for (const { life } of this.world.machines) life?.kill();
  }

  /** The same one whenever it is asked for, but for one that was closed. */
  client(number: number): QuietClient {
    const known = this.clients.get(number);
    if (known?.isOpen) return known;
    const client = this.connect();
    this.clients.set(number, client);
    return client;
  }

  connect(machine = 1): QuietClient {
    return new QuietClient(this.world, machine);
  }
}

/** Sends commands and waits for as many replies. */
export class QuietClient {
  readonly replies: Reply[] = [];
  isOpen = true;
  private readonly connection: ClientConnection;

  constructor(
    private readonly world: World,
    machine: number,
  ) {
    this.connection = world.connect(machine, {
      reply: (reply) => this.replies.push(reply),
      closed: () => {
        this.isOpen = false;
      },
    })!;
  }

  send(commands: readonly (readonly string[])[]): void {
    this.connection.send(Buffer.concat(commands.map(encodeCommand)));
  }

  async ask(commands: readonly (readonly string[])[]): Promise<readonly Reply[]> {
    this.replies.length = 0;
    this.send(commands);
    await this.world.wait(
      'replies',
      REPLY_MS_MAX,
      () => this.replies.length >= commands.length || !this.isOpen,
    );
    return this.replies;
  }

  /** Waits for so many more replies and messages. */
  async hear(count: number): Promise<void> {
    await this.world.wait('messages', REPLY_MS_MAX, () => this.replies.length >= count);
    this.replies.length = 0;
  }

  close(): void {
    this.isOpen = false;
    this.connection.abort();
  }
}
