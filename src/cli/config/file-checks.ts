/** The checks of `talus config check` for the files that a configuration refers to. They only read. */
import { createPrivateKey, type KeyObject, type X509Certificate } from 'node:crypto';
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { checkClusterCertificate, MEMBER_NAME } from '../../rpc/security/credentials.js';
import { expiryMs, findIssuingCa, parseCertificates } from '../../runtime/certificates.js';
import { toKebabCase } from '../../runtime/config.js';
import { readPemFile } from '../../runtime/config-parsing.js';

/** A problem prevents the process from starting or from working. A warning does not. */
export interface Findings {
  readonly problems: string[];
  readonly warnings: string[];
}

type TlsKey =
  'tlsCertFile' | 'tlsKeyFile' | 'tlsCaFile' | 'tlsCaKeyFile' | 'respTlsCertFile' | 'respTlsKeyFile';
type TlsSettings = { readonly [Key in TlsKey]?: string | undefined };

const EXPIRY_WARNING_MS = 14 * 86_400_000;

/** Checks that the directory is writable, or can be created. */
export function checkDataDirectoryAccess(dataDir: string, { problems }: Findings): void {
  let existing = resolve(dataDir);
  while (!existsSync(existing)) existing = dirname(existing);
  if (!statSync(existing).isDirectory()) problems.push(`data-dir ${dataDir}: ${existing} is not a directory`);
  else if (!isWritable(existing)) problems.push(`data-dir ${dataDir}: this user cannot write to ${existing}`);
}

function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export class TlsFileChecker {
  constructor(
    private readonly settings: TlsSettings,
    private readonly nowMs: number,
    private readonly findings: Findings,
  ) {}

  /** `advertisedHost` is the host that other processes connect to, if it is known. */
  check(advertisedHost: string | undefined): void {
    this.checkClusterFiles(advertisedHost);
    this.requireTogether('respTlsCertFile', 'respTlsKeyFile');
    const certificate = this.readCertificates('respTlsCertFile')?.[0];
    this.checkKey('respTlsKeyFile', 'respTlsCertFile', certificate && [certificate]);
    this.checkValidity('respTlsCertFile', certificate);
  }

  private checkClusterFiles(advertisedHost: string | undefined): void {
    this.requireTogether('tlsCertFile', 'tlsKeyFile', 'tlsCaFile');
    const chain = this.readCertificates('tlsCertFile');
    const cas = this.readCertificates('tlsCaFile');
    this.checkKey('tlsKeyFile', 'tlsCertFile', chain?.slice(0, 1));
    this.checkKey('tlsCaKeyFile', 'tlsCaFile', cas);
    // A process that has the CA's key renews a certificate that Talus issued, even after it has expired.
    const isRenewed =
      this.settings.tlsCaKeyFile !== undefined && chain?.[0]?.subjectAltName?.includes(MEMBER_NAME);
    if (!isRenewed) this.checkValidity('tlsCertFile', chain?.[0]);
    this.checkName(chain?.[0], advertisedHost);
    if (chain === undefined || cas === undefined) return;
    const issuer = findIssuingCa(chain, cas);
    if (issuer === undefined)
      this.report('tlsCertFile', 'the certificate is not signed by a CA in tls-ca-file');
    this.checkValidity('tlsCaFile', issuer);
  }

  private requireTogether(...keys: readonly TlsKey[]): void {
    const [given] = keys.filter((key) => this.settings[key] !== undefined);
    const missing = keys.filter((key) => this.settings[key] === undefined).map(toKebabCase);
    if (given !== undefined && missing.length > 0)
      this.findings.problems.push(`${toKebabCase(given)} also requires ${missing.join(' and ')}`);
  }

  private checkKey(
    key: TlsKey,
    certificateKey: TlsKey,
    certificates: readonly X509Certificate[] | undefined,
  ): void {
    const privateKey = this.read<KeyObject>(key, 'an unencrypted PEM private key', (pem) =>
      createPrivateKey({ key: pem, passphrase: '' }),
    );
    if (privateKey === undefined || certificates === undefined) return;
    if (!certificates.some((certificate) => certificate.checkPrivateKey(privateKey)))
      this.report(key, `the key does not match the certificate in ${toKebabCase(certificateKey)}`);
  }

  private checkName(certificate: X509Certificate | undefined, host: string | undefined): void {
    if (certificate === undefined || host === undefined) return;
    if (checkClusterCertificate(host, certificate.toLegacyObject()) !== undefined)
      this.report('tlsCertFile', `the certificate is not valid for the advertised host ${host}`, 'warnings');
  }

  private checkValidity(key: TlsKey, certificate: X509Certificate | undefined): void {
    if (certificate === undefined) return;
    const [startMs, endMs] = [Date.parse(certificate.validFrom), expiryMs(certificate)];
    const [start, end] = [startMs, endMs].map((ms) => new Date(ms).toISOString());
    if (this.nowMs < startMs) this.report(key, `the certificate is not valid until ${start}`);
    else if (this.nowMs > endMs) this.report(key, `the certificate expired on ${end}`);
    else if (this.nowMs > endMs - EXPIRY_WARNING_MS)
      this.report(key, `the certificate expires on ${end}`, 'warnings');
  }

  private readCertificates(key: TlsKey): readonly X509Certificate[] | undefined {
    return this.read(key, 'a PEM certificate', (pem) => {
      const certificates = parseCertificates(pem);
      if (certificates.length === 0) throw new Error('no certificate');
      return certificates;
    });
  }

  /** Returns undefined if the setting is absent or its file is unusable. */
  private read<Parsed>(key: TlsKey, expected: string, parse: (pem: Buffer) => Parsed): Parsed | undefined {
    const path = this.settings[key];
    if (path === undefined) return undefined;
    try {
      return parse(readPemFile(path));
    } catch (error) {
      const { syscall, code } = error as NodeJS.ErrnoException;
      this.report(
        key,
        syscall === undefined ? `the file does not contain ${expected}` : `cannot read the file (${code})`,
      );
      return undefined;
    }
  }

  private report(key: TlsKey, text: string, severity: keyof Findings = 'problems'): void {
    this.findings[severity].push(`${toKebabCase(key)} ${this.settings[key]}: ${text}`);
  }
}
