/** The node settings for Sentinel clients (docs/guides/sentinel.md). */
import { z } from 'zod';

const port = z.int().min(1).max(65535);

export const sentinelSettings = {
  sentinelPort: port
    .optional()
    .describe('Port on which the node acts as a Redis Sentinel process, usually 26379. Disabled by default.'),
  replicaPort: port
    .optional()
    .describe(
      'Port for Sentinel clients that read from replicas. Reads of async tables on this port may be stale. Defaults to sentinel-port + 100.',
    ),
  sentinelMasterNames: z
    .array(z.string().regex(/^[\w.:-]+$/, 'a name of letters, digits, ".", ":", "_" and "-"'))
    .min(1)
    .default(['mymaster'])
    .describe(
      'Master names on sentinel-port. Each stands for the table of that name, or for the default table if there is none.',
    ),
  sentinelPassword: z
    .string()
    .min(1)
    .optional()
    .describe('File that contains the password for sentinel-port. By default, that port requires none.')
    .meta({ secret: true }),
  sentinelPasswordFile: z.string().optional(),
  isolationTimeoutMs: z
    .int()
    .min(0)
    .default(10_000)
    .describe(
      'Disconnect clients once this node has been cut off from the leaders of their table for this long, so that they look for another node. Except on replica-port, cluster clients and READONLY clients stay connected unless they are subscribers. 0 disables this.',
    )
    .meta({ unit: 'milliseconds' }),
};
