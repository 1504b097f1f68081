# The image for the example programs in this directory. Copy the binary of dui
# into the image of your own programs in the same way. The binary is static, and
# needs no other files.
ARG DUI_IMAGE=dui
ARG BASE_IMAGE=busybox:stable
FROM ${DUI_IMAGE} AS dui

FROM ${BASE_IMAGE}
COPY --from=dui /dui /usr/local/bin/dui
USER 65532:65532
