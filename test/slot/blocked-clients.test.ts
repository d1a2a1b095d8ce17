/**
 * Tests blocked clients at a slot's leader: which clients are woken and when, and that no client stays
 * blocked while an element is available to it.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BlockedClients, type Waiter } from '../../src/slot/blocked/blocked-clients.js';
import { toKeyName } from '../../src/slot/model/key-encoding.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import type { Argv } from '../../src/slot/model/state-machine.js';
import type { View } from '../../src/slot/model/txn.js';
import type { Outcome, SlotRequest } from '../../src/slot/requests/request.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { runs } from '../property-runs.js';

const NOTHING = 'nothing';

/**
 * Models each list as a count of elements. `pop n key ...` pops up to n elements from the first non-empty
 * list. Unless `runsImmediately` is set, reads and writes wait for `run`.
 */
class BlockedClientsHarness {
  readonly clock = new VirtualClock();
  readonly counts = new Map<string, number>();
  readonly log: string[] = [];
  readonly woken: Waiter[] = [];
  /** If true, wake-up messages cannot be delivered. */
  isUnreachable = false;
  runsImmediately = true;
  isWoken = false;
  /** If true, other work has used up the time slice. */
  isBusy = false;
  private readonly pending: (() => void)[] = [];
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
        clock: { nowMs: () => 0 },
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
        wakeClient: (_groupId, waiter) => !this.isUnreachable && this.woken.push(waiter) > 0,
        wakeAllClients: (_groupId, from) => void this.log.push(`all of ${from ?? 'here'}`),
      },
    );
  }

  submit(session: string, line = 'pop 1 k', kind: 'read' | 'write' = 'write', part = 0): void {
    const finish = (outcome: Outcome<string>): void =>
      void this.log.push(`${session}: ${outcome.kind === 'done' ? outcome.replies[0] : outcome.kind}`);
    const commands = [line.split(' ').map((arg) => Buffer.from(arg))];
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

  /** Serves blocked clients, as the scheduler does after each entry and whenever the slot is woken. */
  serve(): void {
    do {
      this.isWoken = false;
      this.clients.serve();
    } while (this.isWoken);
  }

  /** Runs one of the pending reads and writes. */
  run(at = 0): void {
    this.pending.splice(at % Math.max(1, this.pending.length), 1)[0]?.();
    this.serve();
  }

  get isIdle(): boolean {
    return this.pending.length === 0;
  }

  get wokenSessions(): string {
    return this.woken
      .splice(0)
      .map(({ session }) => session)
      .join();
  }

  private later(run: () => void): void {
    if (this.runsImmediately) run();
    else this.pending.push(run);
  }

  private first({ body }: Pick<SlotRequest<string>, 'body'>): string | undefined {
    const [, , ...keys] = argvOf(body);
    return keys.map(toKeyName).find((key) => (this.counts.get(key) ?? 0) > 0);
  }

  private pop(request: SlotRequest<string>): string {
    const key = this.first(request);
    if (key === undefined) return NOTHING;
    const count = this.counts.get(key)!;
    const popped = Math.min(count, Number(argvOf(request.body)[1]));
    this.counts.set(key, count - popped);
    this.clients.queues.touch(key);
    return `${popped} of ${key}`;
  }
}

function done(reply: string): Outcome<string> {
  return { kind: 'done', replies: [reply] };
}

test('pops an available element immediately, and wakes blocked clients in arrival order, one per element', () => {
  const harness = new BlockedClientsHarness();
  harness.push();
  for (const session of ['a', 'b', 'c', 'd']) harness.submit(session);
  assert.deepEqual(harness.log.splice(0), ['a: 1 of k', 'b: nothing', 'c: nothing', 'd: nothing']);
  harness.push(2);
  assert.equal(harness.wokenSessions, 'b,c');
  // A new client cannot take the elements that are reserved for the woken clients.
  harness.submit('e');
  harness.submit('c');
  assert.deepEqual(harness.log.splice(0), ['e: nothing', 'c: 1 of k']);
  // If a woken client disconnects, its element goes to the next client.
  harness.clients.leave('b', 0);
  harness.serve();
  assert.equal(harness.wokenSessions, 'd');
});

test('a woken client gets its element, regardless of what is reserved for later clients', () => {
  const harness = new BlockedClientsHarness();
  harness.submit('a');
  harness.submit('b', 'pop 10 k');
  harness.push(5);
  harness.submit('a');
  harness.submit('b', 'pop 10 k');
  assert.deepEqual(harness.log.slice(2), ['a: 1 of k', 'b: 4 of k']);
});

test('wakes many clients over several loop iterations, even on a busy node', () => {
  const harness = new BlockedClientsHarness();
  const sessions = Array.from({ length: 100 }, (_, at) => `s${at}`);
  for (const session of sessions) harness.submit(session);
  harness.isBusy = true;
  harness.push(100);
  assert.equal(harness.wokenSessions, sessions.join());
});

test('a woken client keeps its queue position if a non-blocking client takes the element first', () => {
  const harness = new BlockedClientsHarness();
  for (const session of ['a', 'b']) harness.submit(session);
  harness.push();
  assert.equal(harness.wokenSessions, 'a');
  harness.counts.set('k', 0);
  harness.submit('a');
  harness.push();
  assert.equal(harness.wokenSessions, 'a');
});

test('a woken client that never retries delays others only briefly, and an undelivered wake-up is resent', async () => {
  const harness = new BlockedClientsHarness();
  for (const session of ['a', 'b']) harness.submit(session);
  harness.isUnreachable = true;
  harness.push();
  harness.isUnreachable = false;
  await harness.clock.pass(1100);
  harness.serve();
  assert.equal(harness.wokenSessions, 'a');
  await harness.clock.pass(1100);
  harness.serve();
  assert.equal(harness.wokenSessions, 'b');
});

test('a read-only probe sees an available element and reserves it', () => {
  const harness = new BlockedClientsHarness();
  harness.push();
  harness.submit('a', 'pop 1 k', 'read');
  harness.submit('b');
  harness.submit('a');
  assert.deepEqual(harness.log, ['a: 1', 'b: nothing', 'a: 1 of k']);
});

test('a replica that loses leadership notifies each node once that its clients must retry', () => {
  const harness = new BlockedClientsHarness();
  for (const session of ['a', 'b']) harness.submit(session);
  harness.clients.dropAll();
  harness.push();
  assert.deepEqual(harness.log.slice(2), ['all of here']);
  assert.equal(harness.wokenSessions, '');
});

/** One step of a scenario: an action, a client and a key. */
const step = fc.record({
  what: fc.constantFrom('ask', 'push', 'run', 'run', 'come', 'leave', 'steal', 'time'),
  who: fc.nat(5),
  count: fc.integer({ min: 1, max: 3 }),
  key: fc.constantFrom('k', 'l'),
});

test('no client stays blocked while an element is available, in any order of events', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
      const harness = new BlockedClientsHarness();
      harness.runsImmediately = false;
      const waiting = new Map<string, string>();
      const retryWoken = (): void => {
        for (const { session } of harness.woken.splice(0)) harness.submit(session, waiting.get(session));
      };
      for (const { what, who, count, key } of steps) {
        const session = `s${who}`;
        const isBlocked = waiting.has(session);
        if (what === 'ask' && !isBlocked) {
          waiting.set(session, `pop ${count} ${key} ${who % 2 === 0 ? 'k' : 'l'}`);
          harness.submit(session, waiting.get(session));
        } else if (what === 'push') harness.push(count, key);
        else if (what === 'run') harness.run(who);
        else if (what === 'come') retryWoken();
        else if (what === 'leave' && harness.isIdle) {
          waiting.delete(session);
          harness.clients.leave(session, 0);
          harness.serve();
        } else if (what === 'steal')
          harness.counts.set(key, Math.max(0, (harness.counts.get(key) ?? 0) - count));
        else if (what === 'time') await harness.clock.pass(300);
        for (const line of harness.log.splice(0)) if (/ of /.test(line)) waiting.delete(line.split(':')[0]!);
      }
      for (let round = 0; round < 100; round++) {
        while (!harness.isIdle) harness.run();
        retryWoken();
      }
      for (const line of harness.log.splice(0)) if (/ of /.test(line)) waiting.delete(line.split(':')[0]!);
      for (const [session, line] of waiting) {
        const keys = line.split(' ').slice(2);
        assert.ok(
          keys.every((key) => (harness.counts.get(key) ?? 0) === 0),
          `${session} is still blocked on ${line} with list lengths ${JSON.stringify([...harness.counts])}`,
        );
      }
    }),
    { numRuns: runs(300) },
  );
});

function argvOf(body: RequestBody): Argv {
  assert.ok(body.kind !== 'step');
  return body.commands[0]!;
}
