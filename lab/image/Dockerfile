# The top layer of the lab's node image, which is quick to build. It adds units, configuration and the emulator to the Debian base.
# lab/nodes assembles the build context: root/ is rootfs/ plus the emulator and setup.sh.
ARG BASE
FROM ${BASE}
COPY root /
RUN ["/bin/sh", "/usr/lib/pve-lab/image/setup.sh"]
