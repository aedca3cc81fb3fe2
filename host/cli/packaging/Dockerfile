# Build it from the root of the repository:
#
#   docker build -f host/cli/packaging/Dockerfile -t outboard .
#   docker run --read-only -v outboard:/data -p 4410:4410/udp outboard
#
# The program needs no home directory, runs as any user, and writes only to /data. With a second volume at /member and
# `--cluster-file /member/cluster`, the loss of the first never leads to a second cluster.

FROM rust:1.100.1-slim-bookworm AS build
# The tools for profile-guided optimization.
RUN rustup component add llvm-tools \
    && apt-get update \
    && apt-get install --yes --no-install-recommends redis-tools
WORKDIR /source
COPY . .
# The cache mounts keep downloads and compiled dependencies between builds. The engines that are part of the program are compiled to
# WebAssembly, for which `rust-toolchain.toml` adds the target.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target \
    program=$(host/cli/packaging/build) \
    && install -D "$program" /image/bin/outboard \
    && "$program" precompile --out /image/lib/outboard \
    && "$program" engine build redis-stack --out /image/lib/outboard \
    && host/cli/packaging/documents /image/share/doc/outboard

FROM debian:bookworm-slim
# An object store at an https:// address needs the CA certificates.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 10001 -m 0700 /data /member
COPY --from=build /image /usr
USER 10001:10001
# Temporary files can be as large as the data, and the root may be read-only.
ENV TMPDIR=/data \
    OUTBOARD_DATA_DIR=/data \
    OUTBOARD_LOG_FORMAT=json
VOLUME /data
# Nodes and clients use UDP. The other ports are for Redis clients (--redis, --redis-sentinel), and for metrics and probes (--http).
EXPOSE 4410/udp 6379/tcp 26379/tcp 9410/tcp
# The node transfers leadership before it stops.
STOPSIGNAL SIGTERM
ENTRYPOINT ["outboard"]
CMD ["start"]
