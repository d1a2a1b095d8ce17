/**
 * Writes an X.509 certificate, which Node can read and sign but not make. It says only what this cluster needs.
 *
 * Loaded when one is made, which is at the first start and once in some months: the library takes a tenth of a second.
 */
import { createHash, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AttributeValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  Extension,
  Extensions,
  GeneralName,
  id_ce_authorityKeyIdentifier,
  id_ce_basicConstraints,
  id_ce_keyUsage,
  id_ce_subjectAltName,
  id_ce_subjectKeyIdentifier,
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
  /** Undefined: it signs itself, and others. */
  readonly ca?: X509Certificate;
  readonly authorityKey: KeyObject;
  readonly dnsName?: string;
  readonly fromMs: number;
  readonly untilMs: number;
}

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
const SERIAL_BYTES = 16;

/** In PEM. */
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

function buildExtensions({ ca, subjectKey, dnsName }: CertificateOptions): Extensions {
  const isCa = ca === undefined;
  const subjectId = computeKeyId(subjectKey);
  const keyIdentifier = new KeyIdentifier(isCa ? subjectId : caKeyId(ca));
  const extension = (extnID: string, critical: boolean, value: object): Extension =>
    new Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
  const keyUsage = isCa ? KeyUsageFlags.keyCertSign : KeyUsageFlags.digitalSignature;
  const extensions = [
    extension(id_ce_basicConstraints, true, new BasicConstraints({ cA: isCa })),
    extension(id_ce_keyUsage, true, new KeyUsage(keyUsage)),
    extension(id_ce_subjectKeyIdentifier, false, new SubjectKeyIdentifier(subjectId)),
    extension(id_ce_authorityKeyIdentifier, false, new AuthorityKeyIdentifier({ keyIdentifier })),
  ];
  if (dnsName !== undefined) {
    const names = new SubjectAlternativeName([new GeneralName({ dNSName: dnsName })]);
    extensions.push(extension(id_ce_subjectAltName, false, names));
  }
  return new Extensions(extensions);
}

function publicKeyInfo(key: KeyObject): SubjectPublicKeyInfo {
  return AsnConvert.parse(key.export({ type: 'spki', format: 'der' }), SubjectPublicKeyInfo);
}

/** The SHA-1 of the public key, as RFC 5280 suggests in section 4.2.1.2. It only helps verifiers to find the issuer. */
function computeKeyId(key: KeyObject): ArrayBuffer {
  const bits = new Uint8Array(publicKeyInfo(key).subjectPublicKey);
  return toArrayBuffer(createHash('sha1').update(bits).digest());
}

/** The identifier that the authority's certificate states. Authorities of older releases state none. */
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

/** The authority's name exactly as its certificate encodes it: verifiers compare the bytes. */
function parseSubject(ca: X509Certificate): Name {
  return AsnConvert.parse(ca.raw, Certificate).tbsCertificate.subject;
}

/** A positive number whose first byte isn't zero, as DER wants it. */
function randomSerialNumber(): Buffer {
  const bytes = randomBytes(SERIAL_BYTES);
  bytes[0] = (bytes[0]! & 0x3f) | 0x40;
  return bytes;
}

function toArrayBuffer(bytes: Buffer): ArrayBuffer {
  return new Uint8Array(bytes).buffer;
}
