# An image with the Debian package. Run scripts/package first; see docs/guide/containers.md.
ARG BASE=docker.io/library/debian:12-slim
FROM $BASE

COPY build-package/slotwire_*.deb /tmp/
COPY configs/container/slotwire-* /usr/local/bin/
# Any user ID can read the configuration, which contains no password, and write to the volume. The volume has no
# sticky bit, which would keep a node from replacing the files of an earlier user.
RUN apt-get update -q && \
    apt-get install -y -q --no-install-recommends /tmp/slotwire_*.deb redis-tools && \
    rm -rf /tmp/slotwire_*.deb /var/lib/apt/lists/* && \
    chmod 755 /usr/local/bin/slotwire-* && \
    chmod 644 /etc/slotwire/slotwire.conf && \
    chmod 777 /var/lib/slotwire

USER slotwire
VOLUME /var/lib/slotwire
EXPOSE 6379
# Further arguments are directives, which override the file.
ENTRYPOINT ["slotwire-entrypoint"]
