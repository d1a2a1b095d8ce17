# A single image for nodes (`talus node`) and the placement manager (`talus pm`). Build it from the repository root:
#
#   docker build --file deploy/docker/Dockerfile --tag talus:0.4.0 .

FROM node:26-bookworm-slim AS build
WORKDIR /build
COPY . .
# Assemble the contents of the npm package, with the dependency versions in package-lock.json.
RUN npm ci --omit=dev && npm pack --ignore-scripts && tar -xzf talus-*.tgz && mv node_modules package/

FROM node:26-bookworm-slim
COPY --from=build /build/package /usr/local/lib/node_modules/talus
RUN ln -s ../lib/node_modules/talus/bin/talus.js /usr/local/bin/talus && install -d -o node -g node /var/lib/talus

# Limit the number of malloc arenas. By default glibc creates up to eight per core, and each one retains freed memory.
# Talus settings are deliberately not set here, because environment variables would override a mounted configuration
# file. The default `data-dir` is under the working directory, and therefore in the volume.
ENV MALLOC_ARENA_MAX=10
# Use transparent huge pages for multi-megabyte values, if the host supports them.
# For a node with up to 1 GiB of memory, use glibc.malloc.mmap_threshold=131072 instead.
ENV GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=2097152:glibc.malloc.trim_threshold=2097152

USER node
WORKDIR /var/lib/talus
VOLUME /var/lib/talus
EXPOSE 9221 9321 9421 9621 9300 9301

# Probe the node on port 9621. If no node is listening, probe PM on port 9301.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["node", "-e", \
  "const probe = (port) => fetch(`http://127.0.0.1:${port}/readyz`); probe(9621).catch(() => probe(9301)).then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]

# Use the exec form, so that SIGTERM reaches the process and it shuts down gracefully.
ENTRYPOINT ["talus"]
CMD ["node"]
