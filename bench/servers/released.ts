/** An earlier Talus release, built from the Git history, as a baseline for detecting regressions. */
import { buildReleased, NO_RELEASES, type ReleasedBuild } from '../../testkit/released-build.js';
import { type Servers, type System, Unavailable } from './system.js';
import { type TalusOptions, TalusServers } from './talus.js';

export class ReleasedServers implements Servers {
  private build: ReleasedBuild | undefined;
  private servers: TalusServers | undefined;

  constructor(
    private readonly name: string,
    private readonly commit: string | undefined,
    private readonly options: TalusOptions,
  ) {}

  async system(name: string): Promise<System | undefined> {
    if (name !== this.name) return undefined;
    this.build ??= buildReleased(this.commit);
    if (this.build === undefined) throw new Unavailable(NO_RELEASES);
    this.servers ??= new TalusServers({ ...this.options, program: this.build.program });
    const system = await this.servers.system('talus');
    return system && { ...system, name };
  }

  async stop(): Promise<void> {
    await this.servers?.stop();
    this.build?.remove();
  }
}
