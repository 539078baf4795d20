# Builds the image with Docker or Podman. `cargo xtask image` builds the same image without a container engine. Both use
# the same code for the single layer, so only the settings at the end of this file have to be kept in sync.
#
#   docker build -f docker/Dockerfile -t ottla .
#
# The last step of that build needs 4 GiB of memory. On a smaller machine, add `--build-arg PROFILE=release`.

FROM docker.io/library/rust:1.100-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends musl-tools
WORKDIR /src
COPY . .
ARG PROFILE=dist
RUN rustup target add "$(uname -m)-unknown-linux-musl" \
    && cargo xtask image --profile "$PROFILE" --layer /layer.tar \
    && mkdir /rootfs && tar --extract --file /layer.tar --directory /rootfs --numeric-owner --preserve-permissions

FROM scratch
LABEL org.opencontainers.image.title="ottla" \
      org.opencontainers.image.description="The Kafka protocol in one small binary" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later AND MPL-2.0"
COPY --from=build /rootfs /
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/kafka/bin OTTLA_DEFAULTS=/opt/ottla/server.properties
WORKDIR /opt/kafka
USER 1001:0
EXPOSE 8080 8081 9092
VOLUME /var/lib/kafka/data
HEALTHCHECK --interval=5s --start-period=1h --retries=12 CMD ["/opt/ottla/healthcheck"]
STOPSIGNAL SIGTERM
CMD ["/opt/ottla/run"]
