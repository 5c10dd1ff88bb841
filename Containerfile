# An image with the Debian package. Run scripts/package first; see docs/guide/containers.md.
ARG BASE=docker.io/library/debian:12-slim
FROM $BASE

COPY build-package/slotwire_*.deb /tmp/
RUN apt-get update -q && \
    apt-get install -y -q --no-install-recommends /tmp/slotwire_*.deb redis-tools && \
    rm -rf /tmp/slotwire_*.deb /var/lib/apt/lists/*

USER slotwire
VOLUME /var/lib/slotwire
# Further arguments are directives, which override the file.
ENTRYPOINT ["slotwire", "/etc/slotwire/slotwire.conf", "--logfile", ""]
