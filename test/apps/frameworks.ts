/**
 * Web frameworks that use Redis for caches, locks, sessions and channels. Each program uses one node and then
 * another.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';
import type { Application, RunningApplication, Target } from './application.js';
import { compiled, Program } from './program.js';

interface Framework {
  readonly name: string;
  readonly library?: DebianLibrary;
  /**
   * The command of a program that works in rounds. It prints `round 7` after a round, or `again REASON` after
   * a failed one. At the end it verifies the data of all rounds.
   */
  readonly program: readonly string[];
}

const ROUNDS = 16;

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
  start: (target) => new RunningRounds(framework, target),
}));

class RunningRounds implements RunningApplication {
  private readonly program: Program;

  constructor({ program }: Framework, { urls: [firstUrl, secondUrl] }: Target) {
    this.program = new Program(program, { REDIS_URL: firstUrl, OTHER_URL: secondUrl, ROUNDS: `${ROUNDS}` });
  }

  get isInProgress(): boolean {
    return this.program.lines.length >= ROUNDS / 8;
  }

  get hasEnded(): boolean {
    return this.program.code !== undefined;
  }

  check(context: TestContext): void {
    const { lines, code, stderrTail } = this.program;
    const retries = lines.filter((line) => line.startsWith('again'));
    context.diagnostic(`${lines.length - retries.length} rounds`);
    assert.equal(code, 0, stderrTail);
    assert.deepEqual(retries, []);
  }

  stop(): Promise<void> {
    return this.program.stop();
  }
}
