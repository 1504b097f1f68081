# Creates the image from an existing binary. `make image` prepares the files
# that this needs: dui, data (an empty directory) and licenses.
#
# Dockerfile.build also compiles the binary. Both files end with the same lines.
FROM scratch
COPY licenses /licenses
COPY dui /dui
# Empty directories that belong to the user of the image. So a new volume
# there also belongs to this user.
COPY --chown=65532:65532 data /data
COPY --chown=65532:65532 data /backups
# This must be a number, because the image has no /etc/passwd with user names.
USER 65532:65532
# Uses the address of the container's network.
ENV DUI_BIND=auto
EXPOSE 7777/tcp 7781/tcp 7781/udp 7791/udp 8888/tcp
# SIGTERM makes the node leave its cluster.
STOPSIGNAL SIGTERM
# Swarm publishes the address of a task only after its first successful check.
# So the interval is short. The check only asks whether the node is live,
# because a node becomes ready only after it has found other nodes. There is no
# start period, because with one, engines from version 25 on would make the
# first check only after 5 s.
HEALTHCHECK --interval=2s --timeout=3s CMD ["/dui", "health", "--live"]
ENTRYPOINT ["/dui"]
CMD ["run"]
ARG VERSION=""
ARG COMMIT=""
LABEL org.opencontainers.image.title="dui" \
      org.opencontainers.image.description="Turns processes into a cluster" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$COMMIT"
