/** The Prometheus metric for certificate expiry, which both nodes and the placement manager export. */
import type { Registry } from 'prom-client';
import { expiryMs, findIssuingCa, parseCertificates } from '../../runtime/certificates.js';
import { addLabeledMetric } from '../../runtime/metrics.js';

/** The PEM certificates that a process is using. They differ from its files if a reload has failed. */
export interface CertificatesInUse {
  readonly cluster?: { readonly cert: Buffer; readonly ca: Buffer } | undefined;
  /** The certificate that is presented to Redis clients. */
  readonly client?: { readonly cert: Buffer } | undefined;
}

export function addCertificateMetric(registry: Registry, name: string, read: () => CertificatesInUse): void {
  const help =
    'Unix time at which a certificate in use expires, by `certificate`: cluster (gRPC), ca (its issuer) or, on a node, client (Redis clients)';
  addLabeledMetric(registry, name, help, ['certificate'], () => {
    const { cluster, client } = read();
    const chain = parseCertificates(cluster?.cert ?? '');
    const certificates = {
      cluster: chain[0],
      ca: findIssuingCa(chain, parseCertificates(cluster?.ca ?? '')),
      client: parseCertificates(client?.cert ?? '')[0],
    };
    return Object.entries(certificates).map(([certificate, parsed]) => [
      { certificate },
      parsed && expiryMs(parsed) / 1000,
    ]);
  });
}
