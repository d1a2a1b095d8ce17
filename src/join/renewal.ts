/**
 * Renews a process's own certificate before it expires, where the authority's key is configured. Certificates that an operator has made are left alone.
 */
import { X509Certificate } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import type { Env, Timer } from '../env.js';
import { MEMBER_NAME } from '../rpc/credentials.js';
import { decodeText } from '../written-by-people.js';
import { issueCertificate, isToBeRenewed } from './authority.js';

export interface CertificateFiles {
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
  readonly tlsCaKeyFile?: string | undefined;
}

const CHECK_EVERY_MS = 3_600_000;

/** Renews the certificate if it is due. Processes call it before they first read the files: after a long stop the old one may have expired. */
export async function renewCertificate(files: CertificateFiles, nowMs: number): Promise<boolean> {
  const { tlsCertFile, tlsKeyFile, tlsCaFile, tlsCaKeyFile } = files;
  if (!tlsCertFile || !tlsKeyFile || !tlsCaFile || !tlsCaKeyFile) return false;
  const read = async (file: string): Promise<string> => decodeText(await readFile(file));
  const own = new X509Certificate(await read(tlsCertFile));
  const isOurs = own.subjectAltName?.includes(MEMBER_NAME) ?? false;
  if (!isOurs || !isToBeRenewed(own.toString(), nowMs)) return false;
  const authority = { certificate: await read(tlsCaFile), key: await read(tlsCaKeyFile) };
  const next = await issueCertificate(authority, own.subject.replace(/^CN=/, ''), nowMs);
  const shown = next.certificate + authority.certificate;
  // One file for both changes at once; two are read again until they fit.
  if (tlsCertFile === tlsKeyFile) await replaceFile(tlsCertFile, next.key + shown);
  else {
    await replaceFile(tlsKeyFile, next.key);
    await replaceFile(tlsCertFile, shown);
  }
  return true;
}

/** Looks once an hour; returns a function that ends this. rpc/secret-files.ts notices the new content of the files. */
export function keepCertificate(files: CertificateFiles, env: Env): () => void {
  let timer: Timer | undefined;
  let isOver = false;
  const lookLater = (): void => {
    timer = env.after(CHECK_EVERY_MS, async () => {
      try {
        await renewCertificate(files, env.wallMs());
      } catch (error) {
        env.log.warn('the certificate could not be renewed', { why: String(error) });
      }
      if (!isOver) lookLater();
    });
  };
  if (files.tlsCaKeyFile !== undefined) lookLater();
  return () => {
    isOver = true;
    timer?.cancel();
  };
}

async function replaceFile(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  await rename(`${path}.new`, path);
}
