# Builds the program from source. docs/platforms.md shows how to deploy it.

# Both images must be of the same Debian release, because the program links its C library.
ARG RUST_IMAGE=rust:1.100-bookworm
ARG DEBIAN_IMAGE=debian:bookworm-slim

FROM ${RUST_IMAGE} AS build
WORKDIR /source
COPY . .
# This has no cache mount, because Railway accepts one only with the id of a service in it.
RUN cargo build --release --locked --bin postrider && strip target/release/postrider
# The image of a Rust release is not rebuilt after the next release, so its own root certificates are out of date.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates

FROM ${DEBIAN_IMAGE}
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/postrider /usr/bin/postrider
USER 65534:65534
# The Helm chart passes only arguments, so it needs this entrypoint.
ENTRYPOINT ["/usr/bin/postrider"]
CMD ["serve"]
