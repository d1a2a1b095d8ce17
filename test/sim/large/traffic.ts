/** Counts the messages and bytes that nodes and PM send and write to disk. */
import type { NodeId, StreamKind } from '../../../src/rpc/transport/transport.js';
import type { AppendFile, Files } from '../../../src/storage/files.js';

/** Totals for one node, or for PM. */
export interface Amounts {
  messages: number;
  bytes: number;
  /** Written to files. */
  savedBytes: number;
}

/**
 * The first byte of a heartbeat (src/rpc/codec/heartbeat-codec.ts). Calling the decoder here would count as
 * steps of the node.
 */
const HEARTBEAT = 0;
/**
 * The first byte of the messages that compare clocks (src/rpc/codec/clock-codec.ts). Like heartbeats, they
 * don't depend on slots.
 */
const CLOCK = 0x50;

const zeroAmounts = (): Amounts => ({ messages: 0, bytes: 0, savedBytes: 0 });

export class Traffic {
  nodes = new Map<NodeId, Amounts>();
  manager = zeroAmounts();
  /** Number of node messages that are heartbeats or clock messages. */
  heartbeats = 0;

  /** Returns the counts and resets them. */
  take(): Pick<Traffic, 'nodes' | 'manager' | 'heartbeats'> {
    const { nodes, manager, heartbeats } = this;
    this.nodes = new Map();
    this.manager = zeroAmounts();
    this.heartbeats = 0;
    return { nodes, manager, heartbeats };
  }

  sent(from: NodeId, _to: NodeId, stream: StreamKind, message: Buffer): void {
    if (stream === 'control' && (message[0] === HEARTBEAT || message[0] === CLOCK)) this.heartbeats++;
    add(this.of(from), message.length);
  }

  placement(nodeId: NodeId, to: 'node' | 'pm', bytes: number): void {
    add(to === 'pm' ? this.of(nodeId) : this.manager, bytes);
  }

  saved(nodeId: NodeId, bytes: number): void {
    this.of(nodeId).savedBytes += bytes;
  }

  private of(nodeId: NodeId): Amounts {
    let amounts = this.nodes.get(nodeId);
    if (amounts === undefined) {
      amounts = zeroAmounts();
      this.nodes.set(nodeId, amounts);
    }
    return amounts;
  }
}

function add(amounts: Amounts, bytes: number): void {
  amounts.messages++;
  amounts.bytes += bytes;
}

/** A `Files` wrapper that reports the number of bytes written. */
export class CountedFiles implements Files {
  constructor(
    private readonly files: Files,
    private readonly written: (bytes: number) => void,
  ) {}

  createDirectory = (path: string) => this.files.createDirectory(path);
  list = (directory: string) => this.files.list(directory);
  read: Files['read'] = (path, offset, length, room) => this.files.read(path, offset, length, room);
  openForReading = (path: string) => this.files.openForReading(path);
  readFile = (path: string) => this.files.readFile(path);
  remove = (path: string) => this.files.remove(path);
  syncDirectory = (directory: string) => this.files.syncDirectory(directory);
  freeBytes = () => this.files.freeBytes();

  async create(path: string): Promise<AppendFile> {
    return this.counted(await this.files.create(path));
  }

  async open(path: string): Promise<AppendFile> {
    return this.counted(await this.files.open(path));
  }

  writeFileAtomic(path: string, bytes: Uint8Array): Promise<void> {
    this.written(bytes.length);
    return this.files.writeFileAtomic(path, bytes);
  }

  private counted(file: AppendFile): AppendFile {
    const { written } = this;
    return {
      get lengthBytes() {
        return file.lengthBytes;
      },
      append(chunks, options) {
        written(chunks.reduce((sum, { length }) => sum + length, 0));
        return file.append(chunks, options);
      },
      sync: () => file.sync(),
      truncate: (lengthBytes) => file.truncate(lengthBytes),
      close: () => file.close(),
    };
  }
}
