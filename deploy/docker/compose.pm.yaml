# Three nodes and a standalone placement manager (PM) on one host, each in its own container. Use this file for a
# cluster that was created with a PM container, whose metadata is in the `pm` volume. For new clusters, use
# compose.yaml. See docs/guides/install.md.
#
# The two secrets are read from the environment or from a `.env` file in this directory. Clients can connect to any
# node on host ports 9221 to 9223. Redis Cluster clients are redirected to the nodes' container names, so they must run
# in the same Docker network.
name: talus

x-process: &process
  image: talus:0.4.0
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  restart: unless-stopped
  # Gives a node enough time to transfer leadership and drain its clients.
  stop_grace_period: 30s
  ulimits:
    nofile: 65536

x-node: &node
  TALUS_HOST: 0.0.0.0
  TALUS_LOG_TO: stderr
  TALUS_PM: pm:9300
  TALUS_CLUSTER_TOKEN: ${TALUS_CLUSTER_TOKEN:?is missing, see docs/guides/install.md}

services:
  pm:
    <<: *process
    command: [pm]
    environment:
      TALUS_HOST: 0.0.0.0
      TALUS_LOG_TO: stderr
      TALUS_ADVERTISE: pm:9300
      TALUS_BOOTSTRAP_NODES: 3
      TALUS_CLUSTER_TOKEN: ${TALUS_CLUSTER_TOKEN:?is missing, see docs/guides/install.md}
      # Required, because nodes reject clients from outside their container while the table has no password.
      TALUS_DEFAULT_TABLE_PASSWORD: ${TALUS_DEFAULT_TABLE_PASSWORD:?is missing, see docs/guides/install.md}
    volumes: ['pm:/var/lib/talus']

  node-1:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-1, TALUS_ADVERTISE_HOST: node-1 }
    ports: ['9221:9221']
    volumes: ['node-1:/var/lib/talus']

  node-2:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-2, TALUS_ADVERTISE_HOST: node-2 }
    ports: ['9222:9221']
    volumes: ['node-2:/var/lib/talus']

  node-3:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-3, TALUS_ADVERTISE_HOST: node-3 }
    ports: ['9223:9221']
    volumes: ['node-3:/var/lib/talus']

volumes:
  pm:
  node-1:
  node-2:
  node-3:
