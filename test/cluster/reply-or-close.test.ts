/**
 * Checks that every command either gets a reply or has its connection closed. The tests use real processes,
 * some of which hang or exit.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { within } from '../../testkit/wait.js';
import { allProbes, type CommandProbe } from '../commands/every-call.js';
import { encodeCommand } from '../sim/workload.js';

/** These commands stream an entire table instead of a reply, and then close the connection. */
const SYNC_COMMANDS = ['sync', 'psync'];
const PEERS = ['node-2', 'node-3'];

const cluster = await clusterForFile();

class PendingRequest {
  private readonly decoder = new ReplyDecoder();
  private bytesRead = 0;

  constructor(
    readonly question: CommandProbe,
    readonly socket: RawSocket,
  ) {}

  /**
   * Decodes newly received replies. Returns true once all replies have arrived or the connection is closed.
   */
  poll(): boolean {
    const { question, socket, decoder } = this;
    const received = Buffer.from(socket.text.slice(this.bytesRead), 'latin1');
    this.bytesRead += received.length;
    decoder.feed(received);
    for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) question.take(reply);
    question.isClosed = socket.isOver;
    return question.isComplete;
  }
}

async function sendAllCommands(): Promise<readonly PendingRequest[]> {
  return Promise.all(
    allProbes(SYNC_COMMANDS, ['plain']).map(async (question) => {
      const socket = await RawSocket.connect(cluster.respPort(1));
      socket.write(Buffer.concat(question.lines.map(encodeCommand)));
      return new PendingRequest(question, socket);
    }),
  );
}

async function assertAllReplied(requests: readonly PendingRequest[]): Promise<void> {
  const unfinished = (): readonly PendingRequest[] => requests.filter((pending) => !pending.poll());
  await within('all commands have replies', () => {
    const [pending] = unfinished();
    if (pending !== undefined) throw new Error(pending.question.problem);
    return true;
  });
  for (const { socket } of requests) socket.destroy();
  assert.deepEqual(
    requests.flatMap(({ question }) => question.problem ?? []),
    [],
  );
}

test('every command and the command after it get a reply while the other nodes hang', async () => {
  for (const name of PEERS) signal(cluster.pidOf(name), 'SIGSTOP');
  try {
    await assertAllReplied(await sendAllCommands());
  } finally {
    for (const name of PEERS) signal(cluster.pidOf(name), 'SIGCONT');
  }
  await within('the cluster serves writes again', async () => {
    const socket = await RawSocket.connect(cluster.respPort(1));
    socket.write(request('set', 'a', '1'));
    // A node that has been cut off for long disconnects its clients once.
    await within('answered or closed', () => socket.text.length > 0 || socket.isOver);
    socket.destroy();
    return socket.text === '+OK\r\n';
  });
});

test('SYNC closes the connection when it is done, even after CLIENT REPLY OFF', async () => {
  for (const before of [[], [request('client', 'reply', 'off')]]) {
    const socket = await RawSocket.connect(cluster.respPort(1));
    socket.write(Buffer.concat([...before, request('sync')]));
    await within('closed', () => socket.isOver);
    assert.match(socket.text, /^\$EOF:[0-9a-f]{40}\r\nREDIS/);
    socket.destroy();
  }
});

test('a node that shuts down replies to every command or closes its connection', async () => {
  const requests = await sendAllCommands();
  signal(cluster.pidOf('node-1'), 'SIGTERM');
  await assertAllReplied(requests);
});
