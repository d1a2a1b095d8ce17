/**
 * TCP proxies that simulate a slow network by delaying all data in both directions. Each node advertises its
 * proxy's port as its peer port.
 *
 *     node dist/bench/servers/delay-proxies.js '[{"port":1,"target":2,"delayMs":1}]'
 *
 * The proxies run in a separate process, so that the benchmark's own work adds no delay. They never reorder
 * or drop data. Timer resolution can add up to a millisecond. A full buffer pauses the sender.
 */
import { connect, createServer, type Socket } from 'node:net';

export interface DelayedLink {
  readonly port: number;
  readonly target: number;
  readonly delayMs: number;
}

const BUFFERED_BYTES_MAX = 64 << 20;

const links = JSON.parse(process.argv[2] ?? '[]') as readonly DelayedLink[];
for (const link of links) {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: link.target, allowHalfOpen: true, noDelay: true });
    forward(near, far, link.delayMs);
    forward(far, near, link.delayMs);
  });
  await new Promise<void>((resolve) => server.listen(link.port, '127.0.0.1', resolve));
}
console.log('ready');

function forward(from: Socket, to: Socket, delayMs: number): void {
  // If a node is down, the client must see a broken connection, as it would without the proxy.
  from.on('error', () => to.resetAndDestroy());
  if (delayMs === 0) return void from.pipe(to);
  const queue: { readonly dueMs: number; readonly chunk: Buffer | undefined }[] = [];
  let bytes = 0;
  let isScheduled = false;
  const deliver = (): void => {
    isScheduled = false;
    if (to.destroyed) return;
    const nowMs = performance.now();
    while (queue.length > 0 && queue[0]!.dueMs <= nowMs) {
      const { chunk } = queue.shift()!;
      if (chunk === undefined) to.end();
      else {
        bytes -= chunk.length;
        to.write(chunk);
      }
    }
    if (bytes < BUFFERED_BYTES_MAX) from.resume();
    if (queue.length > 0) wakeIn(queue[0]!.dueMs - nowMs);
  };
  const wakeIn = (waitMs: number): void => {
    if (isScheduled) return;
    isScheduled = true;
    setTimeout(deliver, Math.max(1, waitMs));
  };
  const take = (chunk: Buffer | undefined): void => {
    queue.push({ dueMs: performance.now() + delayMs, chunk });
    bytes += chunk?.length ?? 0;
    if (bytes >= BUFFERED_BYTES_MAX) from.pause();
    wakeIn(delayMs);
  };
  from.on('data', take);
  // Delay the end of the stream too, so that it arrives after the last data.
  from.on('end', () => take(undefined));
}
