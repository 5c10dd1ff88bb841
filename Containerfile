# An image with the Debian package. Run scripts/package first; see docs/guide/containers.md.
ARG BASE=docker.io/library/debian:12-slim
FROM $BASE

COPY build-package/slotwire_*.deb /tmp/
COPY configs/container/slotwire-* /usr/local/bin/
# Any user ID can read the configuration, which contains no password. The volume belongs to slotwire and to group 0,
# which container runtimes give to a user ID that the image does not know.
RUN apt-get update -q && \
    apt-get install -y -q --no-install-recommends /tmp/slotwire_*.deb redis-tools && \
    rm -rf /tmp/slotwire_*.deb /var/lib/apt/lists/* && \
    chmod 755 /usr/local/bin/slotwire-* && \
    chmod 644 /etc/slotwire/slotwire.conf && \
    chown slotwire:0 /var/lib/slotwire && \
    chmod 770 /var/lib/slotwire

USER slotwire
VOLUME /var/lib/slotwire
EXPOSE 6379
# Further arguments are directives, which override the file.
ENTRYPOINT ["slotwire-entrypoint"]
