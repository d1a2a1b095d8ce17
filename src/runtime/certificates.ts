/** Reads X.509 certificates from PEM files, which may hold a chain, a bundle of CAs, or a key as well. */
import { X509Certificate } from 'node:crypto';

/** Returns all certificates in the PEM text, in order. Throws if one is malformed. */
export function parseCertificates(pem: Buffer | string): readonly X509Certificate[] {
  const blocks =
    String(pem).match(/-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]+-----END \1-----/g) ?? [];
  return blocks.map((block) => new X509Certificate(block));
}

/** Returns the CA that the chain's first certificate leads to, directly or through the rest of the chain. */
export function findIssuingCa(
  chain: readonly X509Certificate[],
  cas: readonly X509Certificate[],
): X509Certificate | undefined {
  const [leaf, ...rest] = chain;
  if (leaf === undefined) return undefined;
  const isIssuer = (issuer: X509Certificate): boolean => leaf.verify(issuer.publicKey);
  const ca = cas.find(isIssuer);
  if (ca !== undefined) return ca;
  const intermediate = rest.find(isIssuer);
  return (
    intermediate && findIssuingCa([intermediate, ...rest.filter((other) => other !== intermediate)], cas)
  );
}

export function expiryMs(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}
