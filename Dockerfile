# syntax=docker/dockerfile:1
# The civilhub image has the binary, its libraries, CA certificates and the product's files. It has no shell.
#
#   docker build -t civilhub .
#
# For both architectures:   docker buildx build --platform linux/amd64,linux/arm64 …
# Without a network:        scripts/release/vendor.sh, then docker build --network=none -t civilhub .
# With ODBC drivers:        docker build --target odbc -t civilhub-odbc .
# With the manual:          make manual, before any of these

ARG RUST_IMAGE=rust:1.100-bookworm

FROM ${RUST_IMAGE} AS build
ARG FEATURES="kafka"
WORKDIR /src
COPY . .
RUN scripts/release/image_build.sh "${FEATURES}" \
    && scripts/release/sbom.py /tmp/papers "${FEATURES}" \
    && scripts/release/image_tree.sh target/release/civilhub /tmp/papers /image

# ODBC drivers and PKCS#11 modules need a full distribution. Use this image as the base for those of other vendors.
FROM debian:bookworm-slim AS odbc
# hadolint ignore=DL3008
RUN apt-get -qq update \
    && apt-get -qq install --yes --no-install-recommends ca-certificates unixodbc odbc-postgresql odbc-mariadb tdsodbc \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /image/usr/bin/civilhub /usr/bin/civilhub
COPY --from=build /image/usr/share/civilhub /usr/share/civilhub
COPY --from=build /image/usr/share/doc/civilhub /usr/share/doc/civilhub
COPY --from=build --chown=10001:10001 /image/var/lib/civilhub /var/lib/civilhub
USER 10001:10001
WORKDIR /usr/share/civilhub
# A driver without functions for Unicode takes its character set from the locale.
ENV CIVILHUB__HUB__DATA=/var/lib/civilhub \
    CIVILHUB__HTTP__LISTEN=0.0.0.0:8080 \
    LANG=C.UTF-8
EXPOSE 8080
ENTRYPOINT ["/usr/bin/civilhub"]
CMD ["serve"]

FROM scratch
COPY --from=build /image/ /
# By number, so that a cluster sees that it is not root.
USER 10001:10001
WORKDIR /usr/share/civilhub
ENV CIVILHUB__HUB__DATA=/var/lib/civilhub \
    CIVILHUB__HTTP__LISTEN=0.0.0.0:8080
EXPOSE 8080
ENTRYPOINT ["/usr/bin/civilhub"]
CMD ["serve"]
