#!/usr/bin/env bash
# Installs Kubernetes' control plane and etcd from conda-forge, and prints the directory of their binaries.
set -euo pipefail
. "$(dirname "$0")/../../../support/cache.sh"

fetch() { conda_packages "$1/env" kubernetes-server=1.34.3 etcd=3.4.16; }
runs() { "$1/env/bin/kube-controller-manager" --version; }
has_conda || fail 'Debian does not have the Kubernetes control plane: install micromamba to fetch it from conda-forge'
cached kubernetes fetch runs
echo "$cache/kubernetes/env/bin"
