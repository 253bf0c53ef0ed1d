# A Debian server for systemd_hosts.py. The build's context has only requirements.txt and the wheel.
ARG PYTHON_IMAGE=python:3.14-slim-trixie
FROM ${PYTHON_IMAGE} AS server
RUN apt-get update \
    && apt-get install -y --no-install-recommends curl dbus iproute2 openssl procps sudo systemd systemd-sysv \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
# The masked units would act on the kernel, devices and terminals of the machine that runs the tests.
RUN systemctl mask systemd-udevd.service systemd-udev-trigger.service systemd-sysctl.service systemd-modules-load.service \
        systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-pstore.service systemd-remount-fs.service \
        systemd-random-seed.service systemd-logind.service getty.target console-getty.service modprobe@.service \
        dev-hugepages.mount sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount \
        sys-kernel-tracing.mount apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer \
    && : > /etc/machine-id && rm -f /var/lib/dbus/machine-id \
    && useradd --create-home --shell /bin/bash alice \
    && echo 'alice ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/alice \
    && install -d -m 1777 /mnt/backup
ENV container=docker
STOPSIGNAL SIGRTMIN+3
# systemd must write to the container's own cgroups, which Docker mounts read-only.
CMD ["sh", "-ec", "for each in $(findmnt -nlo TARGET -t cgroup,cgroup2); do mount -o remount,bind,rw $each; done; exec /sbin/init"]

# Depending on the base image, Python is Debian's or lies in /usr/local.
FROM server AS bare
RUN apt-get purge -y '?installed?name(python3)' && rm -rf /usr/local/bin/pip* /usr/local/*/*python*

FROM server
COPY requirements.txt /
RUN python3 -m venv /opt/barnabas \
    && /opt/barnabas/bin/pip install --no-cache-dir --require-hashes -r /requirements.txt \
    && ln -s /opt/barnabas/bin/barnabas /usr/local/bin/ \
    && rm /requirements.txt
COPY *.whl /opt/wheels/
RUN /opt/barnabas/bin/pip install --no-cache-dir --no-index /opt/wheels/*.whl
