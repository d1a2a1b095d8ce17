# Three nodes on one machine, each in a container of its own. They carry the placement manager (PM). How to start it: docs/install.md.
#
# The two secrets come from the environment or from a file `.env` beside this one. Clients reach any node at the ports 9221 to 9223 of this
# machine, and this machine alone the board at 9301 to 9303. Clients of Redis Cluster are sent to the nodes' own names, so they have to run in
# this network.
name: talus

x-process: &process
  image: talus:0.1.0
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  restart: unless-stopped
  # Longer than a node takes to hand over its leaderships and its clients.
  stop_grace_period: 30s
  ulimits:
    nofile: 65536

x-node: &node
  TALUS_HOST: 0.0.0.0
  TALUS_LOG_TO: stderr
  TALUS_MANAGER: 'true'
  # The first founds the cluster when the others answer that they have none. Any that loses its volume joins the others.
  TALUS_BOOTSTRAP: 'true'
  TALUS_PM: node-1:9300,node-2:9300,node-3:9300
  TALUS_CLUSTER_TOKEN: ${TALUS_CLUSTER_TOKEN:?is missing, see docs/install.md}
  # Clients come from outside the containers, and nodes refuse those while the table has no password.
  TALUS_DEFAULT_TABLE_PASSWORD: ${TALUS_DEFAULT_TABLE_PASSWORD:?is missing, see docs/install.md}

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
