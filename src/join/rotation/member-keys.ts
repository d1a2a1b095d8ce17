/**
 * Member keys, which authenticate nodes independently of the CA. Every node has the CA key, so a certificate
 * cannot distinguish a member from a machine that was removed. Each node therefore also has an X25519 key
 * that never leaves its data directory, and pins the public key of every other member when it first sees that
 * member (trust on first use, as in SSH).
 *
 * A message between two members is sealed as in NaCl's `crypto_box`: their Diffie-Hellman secret yields a key
 * for authenticated encryption, here through HKDF and AES-GCM.
 */
import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  randomBytes,
} from 'node:crypto';
import { join } from 'node:path';
import { Mutex, readOptionalText, replaceFile } from '../credential-files.js';
import type { TrustState } from './trust-state.js';

export const MEMBER_KEYS_FILE = 'member-keys.json';

const SALT_BYTES = 32;
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

interface Contents {
  /** The cluster ID and node ID. A directory that joins again as a new node gets a new key. */
  readonly owner: string;
  readonly privateKey: string;
  /** The public key of each member, by node ID. */
  readonly pinned: Readonly<Record<number, string>>;
  /** The rotation in progress. It is stored before any credential file changes. */
  readonly rotation?: TrustState | undefined;
}

export class MemberKeys {
  private readonly writes = new Mutex();

  private constructor(
    private readonly path: string,
    private contents: Contents,
  ) {}

  /** Reads the file in the data directory, or creates it with a new key. */
  static async open(dataDir: string, owner: string): Promise<MemberKeys> {
    const path = join(dataDir, MEMBER_KEYS_FILE);
    const stored = parseContents(await readOptionalText(path), path);
    if (stored?.owner === owner) return new MemberKeys(path, stored);
    const privateKey = generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
    const keys = new MemberKeys(path, { owner, privateKey: String(privateKey), pinned: {} });
    await keys.update(() => ({}));
    return keys;
  }

  get publicKey(): string {
    return createPublicKey(this.contents.privateKey)
      .export({ type: 'spki', format: 'der' })
      .toString('base64');
  }

  get rotation(): TrustState | undefined {
    return this.contents.rotation;
  }

  pinnedKey(nodeId: number): string | undefined {
    return this.contents.pinned[nodeId];
  }

  /** Pins a member's key, unless it already has one or a rotation that excludes it is in progress. */
  pin(nodeId: number, publicKey: string): Promise<void> {
    return this.update(({ pinned, rotation }) =>
      rotation?.memberIds.includes(nodeId) === false ? {} : { pinned: { [nodeId]: publicKey, ...pinned } },
    );
  }

  /** Stores the state of a rotation. A new rotation also unpins the nodes that it excludes. */
  storeRotation(rotation: TrustState, isNew: boolean): Promise<void> {
    return this.update(({ pinned }) => {
      const kept = Object.entries(pinned).filter(([id]) => !isNew || rotation.memberIds.includes(Number(id)));
      return { rotation, pinned: Object.fromEntries(kept) };
    });
  }

  clearRotation(): Promise<void> {
    return this.update(() => ({ rotation: undefined }));
  }

  /** Encrypts a message for the owner of `peerKey`, who must pass the same `context` to `unseal`. */
  seal(peerKey: string, context: string, message: object): Buffer {
    const salt = randomBytes(SALT_BYTES);
    const { key, nonce } = this.deriveKey(peerKey, salt);
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(context));
    const encrypted = Buffer.concat([cipher.update(JSON.stringify(message)), cipher.final()]);
    return Buffer.concat([salt, cipher.getAuthTag(), encrypted]);
  }

  /** Decrypts a message. Returns undefined unless the owner of `peerKey` sealed it for this node. */
  unseal<Message>(peerKey: string, context: string, sealed: Buffer): Message | undefined {
    try {
      const { key, nonce } = this.deriveKey(peerKey, sealed.subarray(0, SALT_BYTES));
      const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
      decipher.setAAD(Buffer.from(context)).setAuthTag(sealed.subarray(SALT_BYTES, SALT_BYTES + TAG_BYTES));
      const text = Buffer.concat([
        decipher.update(sealed.subarray(SALT_BYTES + TAG_BYTES)),
        decipher.final(),
      ]);
      return JSON.parse(text.toString()) as Message;
    } catch {
      return undefined;
    }
  }

  private deriveKey(peerKey: string, salt: Buffer): { readonly key: Buffer; readonly nonce: Buffer } {
    const secret = diffieHellman({
      privateKey: createPrivateKey(this.contents.privateKey),
      publicKey: createPublicKey({ key: Buffer.from(peerKey, 'base64'), type: 'spki', format: 'der' }),
    });
    const bytes = Buffer.from(
      hkdfSync('sha256', secret, salt, 'talus member message', KEY_BYTES + NONCE_BYTES),
    );
    return { key: bytes.subarray(0, KEY_BYTES), nonce: bytes.subarray(KEY_BYTES) };
  }

  private update(change: (contents: Contents) => Partial<Contents>): Promise<void> {
    return this.writes.run(async () => {
      const next = { ...this.contents, ...change(this.contents) };
      await replaceFile(this.path, `${JSON.stringify(next)}\n`);
      this.contents = next;
    });
  }
}

function parseContents(text: string, path: string): Contents | undefined {
  try {
    return text === '' ? undefined : (JSON.parse(text) as Contents);
  } catch {
    // The parser's own message quotes the text, which contains secrets.
    throw new Error(`${path} is corrupt`);
  }
}
