/**
 * MONITOR: streams the commands of this node's clients to monitoring connections as the commands start. A
 * monitor that does not read is disconnected, like a slow subscriber.
 *
 * The commands of a transaction are reported when it runs, before its EXEC. As in Redis, admin commands are
 * not reported. Commands that a script calls are reported on the node that leads their slot, because they run
 * there (node/stats/command-costs.ts).
 */
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { redactSecrets } from '../../commands/server/secrets.js';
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
    private readonly onChange: () => void,
  ) {}

  get isOn(): boolean {
    return this.connections.size > 0;
  }

  has(connection: Connection): boolean {
    return this.connections.has(connection);
  }

  add(connection: Connection): void {
    this.connections.add(connection);
    this.onChange();
  }

  remove(connection: Connection): void {
    if (this.connections.delete(connection)) this.onChange();
  }

  onCallStart(spec: CommandSpec, argv: Args, caller: Caller): void {
    if (spec.transactionRole !== 'exec' && !spec.flags.includes('admin'))
      this.broadcastForClient(redactSecrets(spec.name, argv), caller);
  }

  onExecStart(caller: Caller): void {
    this.broadcastForClient(EXEC, caller);
  }

  calledByScript(spec: CommandSpec, argv: Args, databaseId: number): void {
    if (!spec.flags.includes('admin')) this.broadcast(argv, databaseId, 'lua');
  }

  private broadcastForClient(argv: Args, { connection, context }: Caller): void {
    this.broadcast(argv, context.databaseId, connection.remoteAddress);
  }

  private broadcast(argv: Args, databaseId: number, source: string): void {
    const seconds = (this.wallMs() / 1000).toFixed(6);
    const text = `${seconds} [${databaseId} ${source}] ${argv.map(quoted).join(' ')}`;
    const line: Reply = { kind: 'simple', text };
    for (const connection of this.connections) connection.push(line);
  }
}
