/** A node's two RESP ports. On `plain` it serves any key; on `cluster` only its own, as Redis Cluster clients expect. */
export type Port = 'plain' | 'cluster';
