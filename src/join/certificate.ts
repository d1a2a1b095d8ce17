/**
 * Creates X.509 certificates, which Node.js can parse but not generate. They contain only the fields that a
 * Talus cluster needs.
 *
 * This module is imported lazily, because its ASN.1 library takes about 100 ms to load and is needed only at
 * the first start and for a renewal every few months.
 */
import { createHash, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AttributeValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  ExtendedKeyUsage,
  Extension,
  Extensions,
  GeneralName,
  id_ce_authorityKeyIdentifier,
  id_ce_basicConstraints,
  id_ce_extKeyUsage,
  id_ce_keyUsage,
  id_ce_subjectAltName,
  id_ce_subjectKeyIdentifier,
  id_kp_clientAuth,
  id_kp_serverAuth,
  KeyIdentifier,
  KeyUsage,
  KeyUsageFlags,
  Name,
  RelativeDistinguishedName,
  SubjectAlternativeName,
  SubjectKeyIdentifier,
  SubjectPublicKeyInfo,
  TBSCertificate,
  Validity,
  Version,
} from '@peculiar/asn1-x509';

export interface CertificateOptions {
  readonly subject: string;
  readonly subjectKey: KeyObject;
  /** The issuing CA's certificate. If it is undefined, the result is self-signed. */
  readonly ca?: X509Certificate;
  readonly authorityKey: KeyObject;
  /** A `member` certificate is valid for both servers and clients. */
  readonly usage: 'ca' | 'member' | 'server' | 'client';
  /** The host names and IP addresses for which the certificate is valid. */
  readonly names?: readonly string[];
  readonly fromMs: number;
  readonly untilMs: number;
}

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
const SERIAL_BYTES = 16;

/** Returns the signed certificate in PEM format. */
export function createCertificate(options: CertificateOptions): string {
  const { ca, authorityKey: caKey, subjectKey, fromMs, untilMs } = options;
  const subject = createName(options.subject);
  const signatureAlgorithm = new AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new TBSCertificate({
    version: Version.v3,
    serialNumber: toArrayBuffer(randomSerialNumber()),
    signature: signatureAlgorithm,
    issuer: ca === undefined ? subject : parseSubject(ca),
    validity: new Validity({ notBefore: new Date(fromMs), notAfter: new Date(untilMs) }),
    subject,
    subjectPublicKeyInfo: publicKeyInfo(subjectKey),
    extensions: buildExtensions(options),
  });
  const signature = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), caKey);
  const certificate = new Certificate({
    tbsCertificate,
    signatureAlgorithm,
    signatureValue: toArrayBuffer(signature),
  });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
}

function buildExtensions({ ca, subjectKey, usage, names }: CertificateOptions): Extensions {
  const isCa = usage === 'ca';
  const subjectId = computeKeyId(subjectKey);
  const keyIdentifier = new KeyIdentifier(ca === undefined ? subjectId : caKeyId(ca));
  const extension = (extnID: string, critical: boolean, value: object): Extension =>
    new Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
  const keyUsage = isCa ? KeyUsageFlags.keyCertSign : KeyUsageFlags.digitalSignature;
  const extensions = [
    extension(id_ce_basicConstraints, true, new BasicConstraints({ cA: isCa })),
    extension(id_ce_keyUsage, true, new KeyUsage(keyUsage)),
    extension(id_ce_subjectKeyIdentifier, false, new SubjectKeyIdentifier(subjectId)),
    extension(id_ce_authorityKeyIdentifier, false, new AuthorityKeyIdentifier({ keyIdentifier })),
  ];
  if (usage === 'server' || usage === 'client') {
    const purpose = usage === 'server' ? id_kp_serverAuth : id_kp_clientAuth;
    extensions.push(extension(id_ce_extKeyUsage, false, new ExtendedKeyUsage([purpose])));
  }
  if (names !== undefined) {
    const entries = names.map(
      (name) => new GeneralName(isIP(name) ? { iPAddress: name } : { dNSName: name }),
    );
    extensions.push(extension(id_ce_subjectAltName, false, new SubjectAlternativeName(entries)));
  }
  return new Extensions(extensions);
}

function publicKeyInfo(key: KeyObject): SubjectPublicKeyInfo {
  return AsnConvert.parse(key.export({ type: 'spki', format: 'der' }), SubjectPublicKeyInfo);
}

/**
 * Returns the SHA-1 hash of the public key, as suggested in RFC 5280, section 4.2.1.2. It only helps
 * verifiers find the issuer.
 */
function computeKeyId(key: KeyObject): ArrayBuffer {
  const bits = new Uint8Array(publicKeyInfo(key).subjectPublicKey);
  return toArrayBuffer(createHash('sha1').update(bits).digest());
}

/**
 * Returns the subject key identifier of the CA certificate. CAs created by older releases have none, so it is
 * computed for them.
 */
function caKeyId(ca: X509Certificate): ArrayBuffer {
  const { extensions } = AsnConvert.parse(ca.raw, Certificate).tbsCertificate;
  const extension = extensions?.find(({ extnID }) => extnID === id_ce_subjectKeyIdentifier);
  if (extension === undefined) return computeKeyId(ca.publicKey);
  return AsnConvert.parse(extension.extnValue.buffer, SubjectKeyIdentifier).buffer;
}

function createName(commonName: string): Name {
  const value = new AttributeValue({ utf8String: commonName });
  return new Name([new RelativeDistinguishedName([new AttributeTypeAndValue({ type: COMMON_NAME, value })])]);
}

/** Returns the CA's name exactly as its certificate encodes it, because verifiers compare the bytes. */
function parseSubject(ca: X509Certificate): Name {
  return AsnConvert.parse(ca.raw, Certificate).tbsCertificate.subject;
}

/** Returns a random serial number that is positive and has no leading zero byte, as DER requires. */
function randomSerialNumber(): Buffer {
  const bytes = randomBytes(SERIAL_BYTES);
  bytes[0] = (bytes[0]! & 0x3f) | 0x40;
  return bytes;
}

function toArrayBuffer(bytes: Buffer): ArrayBuffer {
  return new Uint8Array(bytes).buffer;
}
