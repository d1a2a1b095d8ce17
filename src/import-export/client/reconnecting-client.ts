/** A client that connects again when its connection is lost: for callers that only read, or may do things twice. */

import type { Reply } from '../../resp/reply.js';
import type { Argv } from './command-encoding.js';
import type { Asker } from './command-runner.js';
import { Client } from './resp-client.js';
import type { ServerAddress } from './server-address.js';

export class SteadyClient implements Asker {
  connections = 0;
  private client: Client | undefined;

  private constructor(private readonly address: ServerAddress) {}

  /** Rejects when the first connection fails. */
  static async open(address: ServerAddress): Promise<SteadyClient> {
    const client = new SteadyClient(address);
    await client.connected();
    return client;
  }

  async askAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    return (await this.connected()).askAll(commands);
  }

  close(): void {
    this.client?.close();
  }

  private async connected(): Promise<Client> {
    if (this.client?.isOpen === true) return this.client;
    this.client = await Client.open(this.address);
    this.connections += 1;
    return this.client;
  }
}
