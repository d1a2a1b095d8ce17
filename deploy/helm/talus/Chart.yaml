apiVersion: v2
name: talus
description: A persistent, Redis-compatible database that replicates writes with Raft
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: '>=1.25.0-0'
keywords: [redis, raft, database, key-value]
