"""Barnabas on ARM64 Linux, under QEMU on an x86-64 machine."""
