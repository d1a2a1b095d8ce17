/**
 * Generates RESP load. In a closed loop, each connection sends its next batch when the previous one
 * completes. In an open loop, commands are sent at a fixed rate regardless of replies.
 */
import { Commands } from './commands.js';
import type { LoadPlan } from './plan.js';
import type { Recorder } from './recorder.js';
import { RespSocket } from './resp-socket.js';

/** An open-loop run fails when this many commands are pending, because the server cannot sustain the rate. */
const WAITING_MAX = 50_000;
const PACE_MS = 1;
/** Completed commands are removed from the queue in batches of this size. */
const COMPACT_THRESHOLD = 1000;

export async function runRespLoad(plan: LoadPlan, recorder: Recorder): Promise<void> {
  // A broken connection fails the run, because a result with fewer connections would not be comparable.
  let fail!: (reason: Error) => void;
  const failed = new Promise<never>((_resolve, reject) => {
    fail = reject;
  });
  failed.catch(() => {});
  const commands = plan.targets.map((target) => new Commands(plan, target));
  const sockets = await Promise.race([
    failed,
    Promise.all(
      Array.from({ length: plan.connections }, (_, at) =>
        RespSocket.open(plan.targets[at % plan.targets.length]!, plan, fail),
      ),
    ),
  ]);
  const run = plan.rate === undefined ? closedLoop : openLoop;
  await Promise.race([failed, run(plan, recorder, sockets, commands)]);
  for (const socket of sockets) {
    socket.close();
    const { errors, zeros, firstError } = socket.scanner;
    recorder.failed(
      errors + (plan.wait ? zeros : 0),
      firstError ?? (plan.wait && zeros > 0 ? 'WAIT: 0' : undefined),
    );
  }
}

async function closedLoop(
  plan: LoadPlan,
  recorder: Recorder,
  sockets: readonly RespSocket[],
  commands: readonly Commands[],
): Promise<void> {
  await Promise.all(
    sockets.map((socket, at) => {
      const source = commands[at % commands.length]!;
      return new Promise<void>((resolve) => {
        let due = 0;
        let size = 0;
        let sentMs = 0;
        const send = (): void => {
          const batch = plan.mix === 'fill' ? source.fillBatch(plan.pipeline) : source.batch(plan.pipeline);
          size = batch.size;
          if (size === 0) return resolve();
          due = batch.replies;
          sentMs = performance.now();
          socket.write(batch.bytes);
        };
        socket.onReplies = (count) => {
          due -= count;
          if (due > 0) return;
          const nowMs = performance.now();
          recorder.done(nowMs, nowMs - sentMs, size);
          if (recorder.isOver(nowMs)) resolve();
          else send();
        };
        send();
      });
    }),
  );
}

/** The pending commands of one connection, with their due times and outstanding reply counts. */
class Waiting {
  private queue: { readonly dueMs: number; repliesLeft: number }[] = [];
  private first = 0;

  get length(): number {
    return this.queue.length - this.first;
  }

  push(dueMs: number, replies: number): void {
    this.queue.push({ dueMs, repliesLeft: replies });
  }

  replied(replies: number, nowMs: number, recorder: Recorder): void {
    for (let left = replies; left > 0; left--) {
      const command = this.queue[this.first]!;
      command.repliesLeft -= 1;
      if (command.repliesLeft > 0) continue;
      recorder.done(nowMs, nowMs - command.dueMs, 1);
      this.first += 1;
    }
    if (this.first < COMPACT_THRESHOLD) return;
    this.queue = this.queue.slice(this.first);
    this.first = 0;
  }
}

async function openLoop(
  plan: LoadPlan,
  recorder: Recorder,
  sockets: readonly RespSocket[],
  commands: readonly Commands[],
): Promise<void> {
  const waiting = sockets.map(() => new Waiting());
  for (const [at, socket] of sockets.entries()) {
    socket.onReplies = (count) => waiting[at]!.replied(count, performance.now(), recorder);
  }
  const startMs = performance.now();
  let sent = 0;
  while (!recorder.isOver(performance.now())) {
    const nowMs = performance.now();
    const dueNow = Math.floor(((nowMs - startMs) / 1000) * plan.rate!);
    for (; sent < dueNow; sent++) {
      const at = sent % sockets.length;
      const { bytes, replies } = commands[at % commands.length]!.batch(1);
      waiting[at]!.push(startMs + ((sent + 1) / plan.rate!) * 1000, replies);
      sockets[at]!.write(bytes);
    }
    const behind = waiting.reduce((sum, { length }) => sum + length, 0);
    if (behind > WAITING_MAX) return recorder.failed(1, `cannot sustain ${plan.rate}/s`);
    await new Promise((resolve) => setTimeout(resolve, PACE_MS));
  }
  // Pending commands complete too late to count. An empty sample stops the recorder's CPU measurement.
  recorder.done(performance.now(), 0, 0);
}
