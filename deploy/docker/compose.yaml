# Three nodes on one host, each in its own container and with the built-in placement manager (PM). See docs/guides/install.md.
#
# The two secrets are read from the environment or from a `.env` file in this directory. Clients can connect to any
# node on host ports 9221 to 9223. The dashboard is on ports 9301 to 9303, on localhost only. Redis Cluster clients are
# redirected to the nodes' container names, so they must run in the same Docker network.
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
  TALUS_MANAGER: 'true'
  # The first node initializes the cluster once the others confirm that they belong to none. A node that loses its
  # volume rejoins the existing cluster.
  TALUS_BOOTSTRAP: 'true'
  TALUS_PM: node-1:9300,node-2:9300,node-3:9300
  TALUS_CLUSTER_TOKEN: ${TALUS_CLUSTER_TOKEN:?is missing, see docs/guides/install.md}
  # Required, because nodes reject clients from outside their container while the table has no password.
  TALUS_DEFAULT_TABLE_PASSWORD: ${TALUS_DEFAULT_TABLE_PASSWORD:?is missing, see docs/guides/install.md}

services:
  node-1:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-1, TALUS_ADVERTISE_HOST: node-1 }
    ports: ['9221:9221', '127.0.0.1:9301:9301']
    volumes: ['node-1:/var/lib/talus']

  node-2:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-2, TALUS_ADVERTISE_HOST: node-2 }
    ports: ['9222:9221', '127.0.0.1:9302:9301']
    volumes: ['node-2:/var/lib/talus']

  node-3:
    <<: *process
    environment: { <<: *node, TALUS_NAME: node-3, TALUS_ADVERTISE_HOST: node-3 }
    ports: ['9223:9221', '127.0.0.1:9303:9301']
    volumes: ['node-3:/var/lib/talus']

volumes:
  node-1:
  node-2:
  node-3:
