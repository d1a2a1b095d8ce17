# One image for nodes and for the placement manager (PM): `talus node` and `talus pm`. Built in the root of a checkout:
#
#   docker build --file deploy/docker/Dockerfile --tag talus:0.1.0 .

FROM node:20-bookworm-slim AS build
WORKDIR /build
COPY . .
# What the npm package holds, with its dependencies as package-lock.json names them.
RUN npm ci --omit=dev && npm pack --ignore-scripts && tar -xzf talus-*.tgz && mv node_modules package/

FROM node:20-bookworm-slim
COPY --from=build /build/package /usr/local/lib/node_modules/talus
RUN ln -s ../lib/node_modules/talus/bin/talus.js /usr/local/bin/talus && install -d -o node -g node /var/lib/talus

# glibc keeps what was freed in each of its heaps, eight for each core of the machine. No settings stand here: they would beat those of a mounted
# file. The default `data-dir` lies below the working directory, and so in the volume.
ENV MALLOC_ARENA_MAX=10
# Values of many megabytes lie in large pages, if the machine has them.
ENV GLIBC_TUNABLES=glibc.malloc.hugetlb=1

USER node
WORKDIR /var/lib/talus
VOLUME /var/lib/talus
EXPOSE 9221 9321 9421 9621 9300 9301

# A node answers on 9621, PM on 9301, which is asked only where no node runs.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["node", "-e", \
  "const ask = (port) => fetch(`http://127.0.0.1:${port}/readyz`); ask(9621).catch(() => ask(9301)).then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]

# No shell stands between: SIGTERM reaches the process, which drains.
ENTRYPOINT ["talus"]
CMD ["node"]
