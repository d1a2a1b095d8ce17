/**
 * The configuration schema of a standalone placement manager (PM): each setting with its valid range, default
 * value and `--help` text.
 */
import { z } from 'zod';
import { managerSettings } from '../cluster/manager-settings.js';
import { ADDRESS_PATTERN, HOST_PATTERN } from '../runtime/config-parsing.js';

const port = z.int().min(0).max(65535);

export const pmConfigSchema = z.object({
  dataDir: z
    .string()
    .min(1)
    .default('./data/pm-1')
    .describe('Directory for the embedded metadata store, the log files and the pid file.'),
  host: z
    .string()
    .regex(HOST_PATTERN, 'a hostname or IP address without a port')
    .default('127.0.0.1')
    .describe('Hostname or IP address to listen on.'),
  port: port.default(9300).describe('gRPC port for admin commands and for connections from nodes.'),
  httpPort: port
    .optional()
    .describe('HTTP port for the dashboard, /metrics, /healthz and /readyz. Defaults to port + 1.'),
  advertise: z
    .string()
    .regex(ADDRESS_PATTERN, 'host:port')
    .optional()
    .describe(
      'Address (host:port) that other PMs use to reach this PM, and to which they redirect callers. Defaults to host and port, with 127.0.0.1 in place of a wildcard host.',
    ),
  metadata: z
    .string()
    .regex(/^(embedded|etcds?:\/\/[^/\s]+(\/\S*)?)$/, '"embedded" or "etcd://host:port,host:port/prefix"')
    .default('embedded')
    .describe(
      'Where to store the cluster metadata: in data-dir (embedded) or in etcd (etcd://host:port,.../prefix, or etcds:// for TLS).',
    ),
  etcdUsername: z.string().optional().describe('Username for etcd authentication.'),
  etcdPassword: z
    .string()
    .optional()
    .describe('File that contains the password for etcd authentication.')
    .meta({ secret: true }),
  etcdPasswordFile: z.string().optional(),
  bootstrapNodes: z
    .int()
    .min(1)
    .max(1000)
    .default(3)
    .describe('Number of nodes to wait for before creating the default table.'),
  ...managerSettings({ replaceAfterSeconds: 0 }),
  clusterToken: z
    .string()
    .min(1)
    .optional()
    .describe(
      'File that contains the cluster token, a shared secret that all processes in the cluster use to authenticate to each other.',
    )
    .meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z
    .string()
    .optional()
    .describe(
      'PEM certificate that this process presents on gRPC connections. Set it together with tls-key-file and tls-ca-file to enable mutual TLS.',
    ),
  tlsKeyFile: z.string().optional().describe('PEM private key for tls-cert-file.'),
  tlsCaFile: z
    .string()
    .optional()
    .describe("PEM certificate of the cluster's certificate authority (CA), used to verify other processes."),
  tlsCaKeyFile: z
    .string()
    .optional()
    .describe(
      "PEM private key of the cluster's CA. It allows this process to renew its own certificate and to admit new nodes.",
    ),
  logTo: z
    .enum(['file', 'stderr'])
    .default('file')
    .describe('Where to write the log: to <data-dir>/log (file) or to standard error (stderr).'),
  logLevel: z
    .enum(['debug', 'info', 'warn', 'error'])
    .default('info')
    .describe('Minimum severity of the messages to log.'),
});

export type PmConfig = z.output<typeof pmConfigSchema>;
