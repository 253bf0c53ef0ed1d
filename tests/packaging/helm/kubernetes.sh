#!/usr/bin/env bash
# Runs Kubernetes with one host: kubernetes.sh DIRECTORY. kubernetes.py starts it as process 1 of new network, mount and
# process namespaces, so no traffic can leave, and everything ends with it.
set -euo pipefail
[ $$ = 1 ]
cd "$1"
HOST=10.88.0.1

mount --make-rshared /
for each in /run /var/log; do mount -t tmpfs tmpfs $each; done
# The kubelet would change these for the whole machine, unless it reads the values that it wants.
for each in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp /run/sysctl.XXXXXX)
    echo "${each#*=}" > "$file"
    [ ! -e "/proc/sys/${each%=*}" ] || mount --bind "$file" "/proc/sys/${each%=*}"
done
echo "nameserver $HOST" > resolv.conf
mount --bind resolv.conf /etc/resolv.conf
ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add $HOST/16 dev cni0
ip link set cni0 up
ip route add default dev cni0

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubernetes -addext subjectAltName=IP:$HOST,IP:10.96.0.1 \
    -keyout api.key -out api.crt 2> /dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens.csv
cat > kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$HOST:6443", certificate-authority: $PWD/api.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END
chmod 600 kubeconfig
export KUBECONFIG=$PWD/kubeconfig

mkdir cni
cat > cni/bridge.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true,
 "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.88.0.0/16", "dataDir": "/run/ipam", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
cat > containerd.toml <<END
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.internal.v1.opt"]
path = "/run/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
base_runtime_spec = "$PWD/runtime.json"
END
cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
failCgroupV1: false
oomScoreAdj: 0
clusterDNS: [$HOST]
clusterDomain: cluster.local
resolvConf: ""
syncFrequency: 5s
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/volume-plugins
END
cat > Corefile <<END
. {
    bind $HOST
    kubernetes cluster.local {
        kubeconfig $PWD/kubeconfig test
    }
}
END

run() { "$@" > "$1.log" 2>&1 & }
run etcd --data-dir /run/etcd
run containerd --config containerd.toml
run kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $HOST --cert-dir /run/api \
    --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-account-key-file api.key --service-account-signing-key-file api.key \
    --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/16 \
    --kubelet-preferred-address-types InternalIP
until ctr version > /dev/null 2>&1; do sleep 0.2; done
for each in *.tar; do ctr -n k8s.io images import "$each"; done
until kubectl get --raw /readyz > /dev/null 2>&1; do sleep 0.5; done
run kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api.crt \
    --flex-volume-plugin-dir /run/volume-plugins
# The scheduler can miss the creation of a pod's volume claim, and by default tries again only after five minutes.
run kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --pod-max-in-unschedulable-pods-duration 5s
run kubelet --kubeconfig kubeconfig --config kubelet.yaml --root-dir "$PWD/kubelet" --cert-dir /run/kubelet-certificates \
    --hostname-override host --node-ip $HOST --node-labels topology.kubernetes.io/zone=zone-a
run kube-proxy --kubeconfig kubeconfig --hostname-override host --conntrack-max-per-core 0 --masquerade-all \
    --oom-score-adj 0
run coredns -conf Corefile
touch started
wait
