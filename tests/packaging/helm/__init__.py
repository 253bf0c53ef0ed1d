"""Tests of the Helm chart.

`pytest -m long tests/packaging/helm` starts a real Kubernetes with one host, and installs the chart with Helm. It needs
root, and the programs that kubernetes.py lists. The containers mount the checkout instead of using an image from the
Dockerfile. It covers all three layouts with TLS and SCRAM, rolling updates under `acks=all` load, two pods deleted at
once, lost volumes, restores, refused rollbacks, scaling, NodePort access, and new certificates and passwords.

For synced writes and the watcher, the rendered commands, settings and mounts run as local processes instead.
"""
