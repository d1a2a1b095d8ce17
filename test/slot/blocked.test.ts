/** Clients that wait at a slot's leader: who is woken, when, and that nobody waits beside what is there for him. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { BlockedClients, type Waiter } from '../../src/slot/blocked/blocked-clients.js';
import { toKeyName } from '../../src/slot/model/key-encoding.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import type { Argv } from '../../src/slot/model/state-machine.js';
import type { View } from '../../src/slot/model/txn.js';
import type { Outcome, SlotRequest } from '../../src/slot/requests/request.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { runs } from '../runs.js';

const NOTHING = 'nothing';

/** Lists with counts for their elements. `pop n key ...` takes up to n from the first that has any. Reads and writes wait until `run`. */
class World {
  readonly clock = new VirtualClock();
  readonly counts = new Map<string, number>();
  readonly log: string[] = [];
  readonly told: Waiter[] = [];
  /** Who would be told is gone, or can't be reached. */
  isDeaf = false;
  isPrompt = true;
  isWoken = false;
  /** Others leave no time. */
  isBusy = false;
  private readonly due: (() => void)[] = [];
  readonly clients: BlockedClients<string>;

  constructor() {
    this.clients = new BlockedClients<string>(
      {
        targetOf: (argv) => ({
          keys: argv.slice(2),
          queue: 'list',
          popCount: Number(argv[1]),
          isRead: false,
        }),
        availableCount: (_view, _argv, key) => this.counts.get(toKeyName(key)) ?? 0,
        emptyReply: NOTHING,
        isEmptyReply: (reply) => reply === NOTHING,
      },
      {
        env: this.clock.env(1).env,
        descriptor: { groupId: 1, tableId: 0, slot: 0, memberId: 1, voters: [1] },
        wake: () => {
          this.isWoken = true;
        },
        wakeLast: () => {
          this.isWoken = true;
        },
        shouldYield: () => this.isBusy,
      },
      {
        readWhenReady: (request) =>
          this.later(() => request.done(done(this.first(request) === undefined ? NOTHING : '1'))),
        enqueue: (request) => this.later(() => request.done(done(this.pop(request)))),
        view: () => ({}) as View,
      },
      {
        wakeClient: (_groupId, waiter) => !this.isDeaf && this.told.push(waiter) > 0,
        wakeAllClients: (_groupId, from) => void this.log.push(`all of ${from ?? 'here'}`),
      },
    );
  }

  ask(session: string, line = 'pop 1 k', kind: 'read' | 'write' = 'write', part = 0): void {
    const finish = (outcome: Outcome<string>): void =>
      void this.log.push(`${session}: ${outcome.kind === 'done' ? outcome.replies[0] : outcome.kind}`);
    const commands = [line.split(' ').map((word) => Buffer.from(word))];
    const body = { kind: 'pipelined', commands } as const;
    this.clients.submit({
      session,
      kind,
      allowFollowerRead: false,
      body,
      deadlineMs: 1e9,
      blockingPart: part,
      done: finish,
    });
  }

  push(count = 1, key = 'k'): void {
    this.counts.set(key, (this.counts.get(key) ?? 0) + count);
    this.clients.queues.touch(key);
    this.serve();
  }

  /** What the pump does after each entry, and whenever it is woken. */
  serve(): void {
    do {
      this.isWoken = false;
      this.clients.serve();
    } while (this.isWoken);
  }

  /** One of the reads and writes that are under way. */
  run(at = 0): void {
    this.due.splice(at % Math.max(1, this.due.length), 1)[0]?.();
    this.serve();
  }

  get isIdle(): boolean {
    return this.due.length === 0;
  }

  get toldSessions(): string {
    return this.told
      .splice(0)
      .map(({ session }) => session)
      .join();
  }

  private later(run: () => void): void {
    if (this.isPrompt) run();
    else this.due.push(run);
  }

  private first({ body }: Pick<SlotRequest<string>, 'body'>): string | undefined {
    const [, , ...keys] = argvOf(body);
    return keys.map(toKeyName).find((key) => (this.counts.get(key) ?? 0) > 0);
  }

  private pop(request: SlotRequest<string>): string {
    const key = this.first(request);
    if (key === undefined) return NOTHING;
    const count = this.counts.get(key)!;
    const taken = Math.min(count, Number(argvOf(request.body)[1]));
    this.counts.set(key, count - taken);
    this.clients.queues.touch(key);
    return `${taken} of ${key}`;
  }
}

function done(reply: string): Outcome<string> {
  return { kind: 'done', replies: [reply] };
}

test('what is there is taken at once; who finds nothing is woken in the order of arrival, one for each element', () => {
  const world = new World();
  world.push();
  for (const session of ['a', 'b', 'c', 'd']) world.ask(session);
  assert.deepEqual(world.log.splice(0), ['a: 1 of k', 'b: nothing', 'c: nothing', 'd: nothing']);
  world.push(2);
  assert.equal(world.toldSessions, 'b,c');
  // Whoever comes now takes nothing away from them, ...
  world.ask('e');
  world.ask('c');
  assert.deepEqual(world.log.splice(0), ['e: nothing', 'c: 1 of k']);
  // ... and who was woken and has gone leaves it to the next.
  world.clients.leave('b', 0);
  world.serve();
  assert.equal(world.toldSessions, 'd');
});

test('who was woken takes what he was woken for, whatever is promised to those behind him', () => {
  const world = new World();
  world.ask('a');
  world.ask('b', 'pop 10 k');
  world.push(5);
  world.ask('a');
  world.ask('b', 'pop 10 k');
  assert.deepEqual(world.log.slice(2), ['a: 1 of k', 'b: 4 of k']);
});

test('many are woken over several turns, however busy the node is', () => {
  const world = new World();
  const sessions = Array.from({ length: 100 }, (_, at) => `s${at}`);
  for (const session of sessions) world.ask(session);
  world.isBusy = true;
  world.push(100);
  assert.equal(world.toldSessions, sessions.join());
});

test('somebody who does not wait was faster: the woken one waits on at the place that he had', () => {
  const world = new World();
  for (const session of ['a', 'b']) world.ask(session);
  world.push();
  assert.equal(world.toldSessions, 'a');
  world.counts.set('k', 0);
  world.ask('a');
  world.push();
  assert.equal(world.toldSessions, 'a');
});

test('who is woken and never comes holds up the others for a moment only; who could not be told is told again', async () => {
  const world = new World();
  for (const session of ['a', 'b']) world.ask(session);
  world.isDeaf = true;
  world.push();
  world.isDeaf = false;
  await world.clock.pass(1100);
  world.serve();
  assert.equal(world.toldSessions, 'a');
  await world.clock.pass(1100);
  world.serve();
  assert.equal(world.toldSessions, 'b');
});

test('who only looks is told of what is there, and it is kept for him', () => {
  const world = new World();
  world.push();
  world.ask('a', 'pop 1 k', 'read');
  world.ask('b');
  world.ask('a');
  assert.deepEqual(world.log, ['a: 1', 'b: nothing', 'a: 1 of k']);
});

test('a replica that leads no more tells each node once that its clients are to ask again', () => {
  const world = new World();
  for (const session of ['a', 'b']) world.ask(session);
  world.clients.dropAll();
  world.push();
  assert.deepEqual(world.log.slice(2), ['all of here']);
  assert.equal(world.toldSessions, '');
});

/** One step of a story: what happens, to whom, with which key. */
const step = fc.record({
  what: fc.constantFrom('ask', 'push', 'run', 'run', 'come', 'leave', 'steal', 'time'),
  who: fc.nat(5),
  count: fc.integer({ min: 1, max: 3 }),
  key: fc.constantFrom('k', 'l'),
});

test('whatever happens in whatever order, nobody waits while something is there for him', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 60 }), async (steps) => {
      const world = new World();
      world.isPrompt = false;
      const waiting = new Map<string, string>();
      const come = (): void => {
        for (const { session } of world.told.splice(0)) world.ask(session, waiting.get(session));
      };
      for (const { what, who, count, key } of steps) {
        const session = `s${who}`;
        const isOut = waiting.has(session);
        if (what === 'ask' && !isOut) {
          waiting.set(session, `pop ${count} ${key} ${who % 2 === 0 ? 'k' : 'l'}`);
          world.ask(session, waiting.get(session));
        } else if (what === 'push') world.push(count, key);
        else if (what === 'run') world.run(who);
        else if (what === 'come') come();
        else if (what === 'leave' && world.isIdle) {
          waiting.delete(session);
          world.clients.leave(session, 0);
          world.serve();
        } else if (what === 'steal') world.counts.set(key, Math.max(0, (world.counts.get(key) ?? 0) - count));
        else if (what === 'time') await world.clock.pass(300);
        for (const line of world.log.splice(0)) if (/ of /.test(line)) waiting.delete(line.split(':')[0]!);
      }
      for (let round = 0; round < 100; round++) {
        while (!world.isIdle) world.run();
        come();
      }
      for (const line of world.log.splice(0)) if (/ of /.test(line)) waiting.delete(line.split(':')[0]!);
      for (const [session, line] of waiting) {
        const keys = line.split(' ').slice(2);
        assert.ok(
          keys.every((key) => (world.counts.get(key) ?? 0) === 0),
          `${session} waits for ${line} beside ${JSON.stringify([...world.counts])}`,
        );
      }
    }),
    { numRuns: runs(300) },
  );
});

function argvOf(group: RequestBody): Argv {
  assert.ok(group.kind !== 'step');
  return group.commands[0]!;
}
