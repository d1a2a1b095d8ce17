/** What web frameworks keep in a Redis and say through it: caches, locks, sessions, channels; each through one node and then another. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';
import type { Application, Place, Running } from './application.js';
import { compiled, Program } from './program.js';

interface Framework {
  readonly name: string;
  readonly library?: DebianLibrary;
  /** Does all that it can in rounds and says `round 7`, or `again WHY` where one failed; at the end it looks at what all rounds have kept. */
  readonly program: readonly string[];
}

const ROUNDS = 16;
/** What docs/reference/guarantees.md lets a client hear while a leader is replaced. */
const ALLOWED = /UNCERTAIN|TRYAGAIN|CLUSTERDOWN|closed|Timeout/;

const FRAMEWORKS: readonly Framework[] = [
  { name: 'express-session with connect-redis', program: compiled('express_sessions') },
  {
    name: "Laravel's cache, locks, limits and sessions",
    library: 'php-laravel',
    program: ['php', 'laravel_cache.php'],
  },
  {
    name: "Django's cache, locks and sessions",
    library: 'python3-django-redis',
    program: ['/usr/bin/python3', 'django_cache.py'],
  },
  {
    name: "Django's channels",
    library: 'python3-channels-redis',
    program: ['/usr/bin/python3', 'django_channels.py'],
  },
  { name: "Rails' ActionCable", library: 'ruby-actioncable', program: ['ruby', 'action_cable.rb'] },
  { name: "PHP's sessions", library: 'php-redis', program: ['php', 'php_sessions.php'] },
  { name: "Rails' cache store", library: 'ruby-activesupport', program: ['ruby', 'rails_cache.rb'] },
];

export const WEB_FRAMEWORKS: readonly Application[] = FRAMEWORKS.map((framework) => ({
  ...framework,
  begin: (place) => new RunningRounds(framework, place),
}));

class RunningRounds implements Running {
  private readonly program: Program;

  constructor({ program }: Framework, { urls: [here, there] }: Place) {
    this.program = new Program(program, { REDIS_URL: here, OTHER_URL: there, ROUNDS: `${ROUNDS}` });
  }

  get isUnderWay(): boolean {
    return this.program.lines.length >= ROUNDS / 8;
  }

  get hasEnded(): boolean {
    return this.program.code !== undefined;
  }

  check(context: TestContext): void {
    const { lines, code, lastWords } = this.program;
    const again = lines.filter((line) => line.startsWith('again'));
    context.diagnostic(`${lines.length - again.length} rounds, ${again.length} begun again`);
    assert.equal(code, 0, lastWords);
    for (const line of again) assert.match(line, ALLOWED);
  }

  stop(): Promise<void> {
    return this.program.stop();
  }
}
