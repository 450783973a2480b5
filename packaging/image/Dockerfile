# The image of renew. `make image` gathers the context: renew and the programs of `tools`, in a folder for each
# architecture.
ARG BASE=debian:trixie-slim
FROM ${BASE}

ARG PACKAGES="age ca-certificates coreutils curl docker-cli git git-lfs gpg gpg-agent jq openssh-client tzdata"
# A base that has the packages needs no network. /etc/localtime is a link, so the host's file would be
# mounted over the zone that it leads to.
RUN if ! dpkg --status $PACKAGES >/dev/null 2>&1; then \
        apt-get update && \
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends $PACKAGES; \
    fi && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /etc/localtime

ARG TARGETARCH VERSION REVISION SOURCE
COPY ${TARGETARCH}/ /usr/local/
RUN renew --version && docker compose version

LABEL org.opencontainers.image.title="renew" \
      org.opencontainers.image.description="Keeps the docker compose stacks of one Linux host in step with a git repository" \
      org.opencontainers.image.licenses="AGPL-3.0-only" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}"

ENV RENEW_IN_CONTAINER=1
HEALTHCHECK --interval=30s --timeout=15s --start-period=1m CMD ["renew", "health"]
ENTRYPOINT ["renew"]
CMD ["run"]
