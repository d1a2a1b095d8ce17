/**
 * Reads and writes the files that hold a process's CA and certificate. Certificate renewal and CA rotation
 * both update them.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { MEMBER_NAME } from '../rpc/security/credentials.js';
import { decodeText } from '../runtime/config-parsing.js';
import { syncDirectory } from '../util/sync-directory.js';
import { type CertificateAndKey, issueCertificate, splitCertificates } from './certificate-authority.js';

export interface CertificateFiles {
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
  readonly tlsCaKeyFile?: string | undefined;
}

/** The files of a process that has the CA key. */
export type ManagedFiles = Readonly<Record<keyof CertificateFiles, string>>;

export function hasCaKey<Files extends CertificateFiles>(files: Files): files is Files & ManagedFiles {
  return Boolean(files.tlsCertFile && files.tlsKeyFile && files.tlsCaFile && files.tlsCaKeyFile);
}

export function isIssuedByTalus(certificate: X509Certificate): boolean {
  return certificate.subjectAltName?.includes(MEMBER_NAME) ?? false;
}

export async function readText(file: string): Promise<string> {
  return decodeText(await readFile(file));
}

/** Returns the file's text, or an empty string if the file does not exist. */
export function readOptionalText(file: string): Promise<string> {
  return readText(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return '';
    throw error;
  });
}

/** Returns the CA that signs certificates. During a rotation, the CA file also contains a second CA. */
export async function readSigningCa(
  files: Pick<ManagedFiles, 'tlsCaFile' | 'tlsCaKeyFile'>,
): Promise<CertificateAndKey> {
  const key = await readText(files.tlsCaKeyFile);
  const privateKey = createPrivateKey(key);
  const trusted = splitCertificates(await readText(files.tlsCaFile));
  const certificate = trusted.find((candidate) => candidate.checkPrivateKey(privateKey));
  if (certificate === undefined)
    throw new Error(`the key in ${files.tlsCaKeyFile} does not match a certificate in ${files.tlsCaFile}`);
  return { certificate: certificate.toString(), key };
}

/** Returns the path of the CA history (`ca-history.ts`), which is stored next to the CA certificate. */
export function caHistoryFile(caFile: string): string {
  return `${caFile.replace(/\.pem$/, '')}-history.pem`;
}

/** Replaces the process's certificate with one that has the same name and a new key. */
export async function reissueCertificate(
  { tlsCertFile, tlsKeyFile }: ManagedFiles,
  ca: CertificateAndKey,
  nowMs: number,
): Promise<void> {
  const { subject } = new X509Certificate(await readText(tlsCertFile));
  const next = await issueCertificate(ca, subject.replace(/^CN=/, ''), nowMs);
  const chain = next.certificate + ca.certificate;
  // A combined file is replaced atomically. With separate files, the reader retries until the key matches the
  // certificate.
  if (tlsCertFile === tlsKeyFile) return replaceFile(tlsCertFile, next.key + chain);
  await replaceFile(tlsKeyFile, next.key);
  await replaceFile(tlsCertFile, chain);
}

/** Replaces a private file atomically and durably. */
export async function replaceFile(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  await rename(`${path}.new`, path);
  await syncDirectory(dirname(path));
}

/** Runs asynchronous tasks one at a time, in order. */
export class Mutex {
  private tail: Promise<unknown> = Promise.resolve();

  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.tail.then(task);
    this.tail = result.catch(() => {});
    return result;
  }
}

/** Held while several of the files are read or written together, so that they are consistent. */
export const credentialFilesMutex = new Mutex();
