/**
 * MONITOR: connections that receive the commands of this node's clients as they begin to run. A monitor that doesn't read is disconnected like a
 * subscriber.
 *
 * Commands of a transaction are shown when it runs, before their EXEC. Admin commands aren't shown, as in Redis. Those that scripts
 * call are shown where they run (node/stats/command-costs.ts): on the node that leads their slot.
 */
import type { Args, CommandRow } from '../../commands/core/command-spec.js';
import { withoutSecrets } from '../../commands/server/secrets.js';
import type { Connection } from '../../resp/connection.js';
import type { Reply } from '../../resp/reply.js';
import { quoted } from '../../util/quote.js';
import type { Caller } from '../stats/slow-log.js';

const EXEC = [Buffer.from('exec')];

export class Monitors {
  private readonly connections = new Set<Connection>();

  constructor(
    private readonly wallMs: () => number,
    /** Called when a monitor is added or removed. */
    private readonly changed: () => void,
  ) {}

  get isOn(): boolean {
    return this.connections.size > 0;
  }

  has(connection: Connection): boolean {
    return this.connections.has(connection);
  }

  add(connection: Connection): void {
    this.connections.add(connection);
    this.changed();
  }

  remove(connection: Connection): void {
    if (this.connections.delete(connection)) this.changed();
  }

  began(row: CommandRow, argv: Args, caller: Caller): void {
    if (row.inTransaction !== 'runs' && !row.flags.includes('admin'))
      this.tell(withoutSecrets(row.name, argv), caller);
  }

  beganTogether(caller: Caller): void {
    this.tell(EXEC, caller);
  }

  calledByScript(row: CommandRow, argv: Args, databaseId: number): void {
    if (!row.flags.includes('admin')) this.show(argv, databaseId, 'lua');
  }

  private tell(argv: Args, { connection, current }: Caller): void {
    this.show(argv, current.databaseId, connection.remoteAddress);
  }

  private show(argv: Args, databaseId: number, who: string): void {
    const seconds = (this.wallMs() / 1000).toFixed(6);
    const text = `${seconds} [${databaseId} ${who}] ${argv.map(quoted).join(' ')}`;
    const line: Reply = { kind: 'simple', text };
    for (const one of this.connections) one.push(line);
  }
}
