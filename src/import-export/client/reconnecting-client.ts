/**
 * A RESP client that reconnects after losing its connection. Use it only for reads and idempotent commands.
 */

import type { Reply } from '../../resp/reply.js';
import type { Argv } from './command-encoding.js';
import type { CommandRunner } from './command-runner.js';
import { RespClient } from './resp-client.js';
import type { ServerAddress } from './server-address.js';

export class ReconnectingClient implements CommandRunner {
  connections = 0;
  private client: RespClient | undefined;
  private opening: Promise<RespClient> | undefined;

  private constructor(private readonly address: ServerAddress) {}

  /** Opens the client. Rejects if the initial connection fails. */
  static async open(address: ServerAddress): Promise<ReconnectingClient> {
    const client = new ReconnectingClient(address);
    await client.ensureConnected();
    return client;
  }

  async sendAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    return (await this.ensureConnected()).sendAll(commands);
  }

  close(): void {
    this.client?.close();
  }

  private async ensureConnected(): Promise<RespClient> {
    if (this.client?.isOpen === true) return this.client;
    // Concurrent callers share one attempt, because a second connection would never be closed.
    this.opening ??= this.connect().finally(() => {
      this.opening = undefined;
    });
    return this.opening;
  }

  private async connect(): Promise<RespClient> {
    this.client = await RespClient.open(this.address);
    this.connections += 1;
    return this.client;
  }
}
