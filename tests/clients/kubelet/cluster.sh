# shellcheck shell=bash
# Starts the control plane and CoreDNS beside the node, and routes the pods' and Services' addresses through it.
# It must run in private network, mount and PID namespaces.
# shellcheck source=tests/clients/kubelet/machine.sh
source "$(dirname "${BASH_SOURCE[0]}")/machine.sh"
export PATH=$programs:$PATH KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/cache
export HELM_CACHE_HOME=$state/helm HELM_CONFIG_HOME=$state/helm HELM_DATA_HOME=$state/helm

start() { "$@" >>"$state/$1.log" 2>&1 </dev/null & }

write_credentials() {
  local token
  token=$(openssl rand -hex 16)
  # The API server cannot sign tokens with an EC key in PKCS #8.
  openssl req -x509 -newkey rsa:2048 -nodes -keyout "$state/tls.key" -out "$state/tls.crt" -subj /CN=control \
    -addext "subjectAltName=IP:$HOST_IP,IP:10.96.0.1" 2>/dev/null
  echo "$token,admin,admin,system:masters" >"$state/tokens"
  kubectl config set-cluster test --server "https://$HOST_IP:6443" --certificate-authority "$state/tls.crt" --embed-certs
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
}

start_network() {
  ip -batch - <<END
link set lo up
tuntap add tap0 mode tap
address add $HOST_IP/24 dev tap0
link set tap0 up
route add $POD_RANGE via $NODE_IP
route add $SERVICE_RANGE via $NODE_IP
END
  echo "nameserver $HOST_IP" >"$state/resolv.conf"
  mount --bind "$state/resolv.conf" /etc/resolv.conf
}

start_dns() { # TTL_SETTING
  printf '.:53 {\n errors\n kubernetes cluster.local {\n  kubeconfig %s test\n  %s\n }\n cache 30\n}\n' "$KUBECONFIG" "$1" >"$state/Corefile"
  start coredns -conf "$state/Corefile" -pidfile "$state/coredns.pid"
  within 60 getent hosts kubernetes.default.svc.cluster.local
}

stop_dns() {
  kill -9 "$(cat "$state/coredns.pid")"
}

start_control_plane() {
  start etcd --data-dir "$state/etcd" --unsafe-no-fsync --log-level error --heartbeat-interval 1000 --election-timeout 5000
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$HOST_IP" --service-cluster-ip-range "$SERVICE_RANGE" \
    --tls-cert-file "$state/tls.crt" --tls-private-key-file "$state/tls.key" --token-auth-file "$state/tokens" --authorization-mode RBAC \
    --service-account-key-file "$state/tls.key" --service-account-signing-key-file "$state/tls.key" --service-account-issuer test \
    --kubelet-client-certificate "$state/tls.crt" --kubelet-client-key "$state/tls.key" --kubelet-preferred-address-types InternalIP
  within 180 kubectl get --raw /readyz
  # A slow boot must not count as a lost node.
  start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file "$state/tls.crt" \
    --node-monitor-grace-period 10m
  start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  start_dns 'ttl 30'
}

# Host paths that everybody may write to, as on minikube.
create_volumes() {
  {
    jq -n '{apiVersion: "storage.k8s.io/v1", kind: "StorageClass", provisioner: "kubernetes.io/no-provisioner",
      metadata: {name: "standard", annotations: {"storageclass.kubernetes.io/is-default-class": "true"}}}'
    jq -n 'range(1; 13) | {apiVersion: "v1", kind: "PersistentVolume", metadata: {name: "volume-\(.)"},
      spec: {storageClassName: "standard", capacity: {storage: "10Gi"}, accessModes: ["ReadWriteOnce"], hostPath: {path: "/volumes/\(.)"}}}'
  } | kubectl apply -f -
}

start_cluster() {
  rm -rf "$state"
  mkdir "$state"
  write_credentials
  write_disk
  start_network
  power_on
  start_control_plane
  create_volumes
  within 900 kubectl wait --for=condition=Ready node/node --timeout=30s
}
