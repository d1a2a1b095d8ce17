/**
 * A released Talus, built from the repository's own history: today's build may not fall behind it.
 */
import { buildReleased, type ReleasedBuild } from '../../testkit/released-build.js';
import { NotHere, type Peer, type Servers } from './peer.js';
import { type TalusOptions, TalusServers } from './talus.js';

export class ReleasedServers implements Servers {
  private build: ReleasedBuild | undefined;
  private servers: TalusServers | undefined;

  constructor(
    private readonly name: string,
    private readonly commit: string | undefined,
    private readonly options: TalusOptions,
  ) {}

  async peer(name: string): Promise<Peer | undefined> {
    if (name !== this.name) return undefined;
    this.build ??= buildReleased(this.commit);
    if (this.build === undefined) throw new NotHere('the history here does not go back to the release');
    this.servers ??= new TalusServers({ ...this.options, program: this.build.program });
    const peer = await this.servers.peer('talus');
    return peer && { ...peer, name };
  }

  async stop(): Promise<void> {
    await this.servers?.stop();
    this.build?.remove();
  }
}
