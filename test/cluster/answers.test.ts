/** Who asked hears an answer or sees the connection close: on real processes, some of which hang or end. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { RawSocket, request } from '../../testkit/raw-socket.js';
import { within } from '../../testkit/wait.js';
import { everyQuestion, type Question } from '../commands/every-call.js';
import { encodeCommand } from '../sim/workload.js';

/** These send a whole table instead of a reply, and close. */
const COPIES = ['sync', 'psync'];
const PEERS = ['node-2', 'node-3'];

const cluster = await clusterForFile();

class Asked {
  private readonly decoder = new ReplyDecoder();
  private bytesRead = 0;

  constructor(
    readonly question: Question,
    readonly socket: RawSocket,
  ) {}

  /** Whether it has all its answers, or sees that there will be none. */
  look(): boolean {
    const { question, socket, decoder } = this;
    const heard = Buffer.from(socket.text.slice(this.bytesRead), 'latin1');
    this.bytesRead += heard.length;
    decoder.feed(heard);
    for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) question.take(reply);
    question.isClosed = socket.isOver;
    return question.isOver;
  }
}

async function askAll(): Promise<readonly Asked[]> {
  return Promise.all(
    everyQuestion(COPIES, ['plain']).map(async (question) => {
      const socket = await RawSocket.connect(cluster.respPort(1));
      socket.write(Buffer.concat(question.lines.map(encodeCommand)));
      return new Asked(question, socket);
    }),
  );
}

async function allReplied(asked: readonly Asked[]): Promise<void> {
  const left = (): readonly Asked[] => asked.filter((one) => !one.look());
  await within('all answered', () => {
    const [one] = left();
    if (one !== undefined) throw new Error(one.question.fault);
    return true;
  });
  for (const { socket } of asked) socket.destroy();
  assert.deepEqual(
    asked.flatMap(({ question }) => question.fault ?? []),
    [],
  );
}

test('every command is answered while the other nodes hang, and what is asked next as well', async () => {
  for (const name of PEERS) signal(cluster.pidOf(name), 'SIGSTOP');
  try {
    await allReplied(await askAll());
  } finally {
    for (const name of PEERS) signal(cluster.pidOf(name), 'SIGCONT');
  }
  await within('served again', async () => {
    const socket = await RawSocket.connect(cluster.respPort(1));
    socket.write(request('set', 'a', '1'));
    await within('answered', () => socket.text.length > 0);
    socket.destroy();
    return socket.text === '+OK\r\n';
  });
});

test('SYNC ends in a closed connection, also where the client wants to hear nothing', async () => {
  for (const before of [[], [request('client', 'reply', 'off')]]) {
    const socket = await RawSocket.connect(cluster.respPort(1));
    socket.write(Buffer.concat([...before, request('sync')]));
    await within('closed', () => socket.isOver);
    assert.match(socket.text, /^\$EOF:[0-9a-f]{40}\r\nREDIS/);
    socket.destroy();
  }
});

test('a node that stops answers every command or closes its connection', async () => {
  const asked = await askAll();
  signal(cluster.pidOf('node-1'), 'SIGTERM');
  await allReplied(asked);
});
