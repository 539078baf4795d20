# shellcheck shell=bash
# Builds the node: a Debian machine with containerd, the kubelet and kube-proxy, for qemu's software emulation.
: "${work:?}"
programs=$work/programs/bin
debian=$work/debian
state=$work/state
HOST_IP=10.77.0.1 NODE_IP=10.77.0.2 POD_RANGE=10.244.0.0/24 SERVICE_RANGE=10.96.0.0/16

download_packages() {
  [ -x "$programs/coredns" ] ||
    micromamba create -y -q -p "$work/programs" -c conda-forge etcd=3 coredns kubernetes-helm=4 kubernetes-{server,client,node}=1.34
  if [ ! -f "$debian.complete" ]; then
    rm -rf "$debian"
    debootstrap --variant=minbase --include=containerd,runc,containernetworking-plugins,iptables,iproute2,kmod,conntrack,procps,busybox-static \
      bookworm "$debian" >"$work/debootstrap.log"
    rm -rf "$debian"/var/cache/apt/archives/*.deb "$work/kernel"
    mkdir "$work/kernel"
    (cd "$work/kernel" && apt-get -qq download "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ {print $2}')" &&
      dpkg-deb -x ./*.deb .)
    cp -a "$work/kernel/lib/modules" "$debian/usr/lib/"
    chroot "$debian" depmod "$(ls "$work/kernel/lib/modules")"
    touch "$debian.complete"
  fi
}

# The image that holds a pod's namespaces open. Kubernetes' own would have to be pulled.
write_pause_image() { # FILE
  local directory=$state/pause
  mkdir "$directory"
  gcc -Os -static -s -x c -o "$directory/pause" - <<'END'
#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGTERM, _exit); signal(SIGINT, _exit); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
END
  tar -C "$directory" -cf "$directory/layer.tar" pause
  jq -n --arg layer "sha256:$(sha256sum <"$directory/layer.tar" | cut -c-64)" \
    '{architecture: "amd64", os: "linux", config: {Entrypoint: ["/pause"]}, rootfs: {type: "layers", diff_ids: [$layer]}}' >"$directory/config.json"
  echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' >"$directory/manifest.json"
  tar -C "$directory" -cf "$1" manifest.json config.json layer.tar
}

write_settings() {
  : >"$debian/etc/resolv.conf"
  echo "127.0.0.1 localhost" >"$debian/etc/hosts"
  openssl rand -hex 16 >"$debian/etc/machine-id"
  cat >"$debian/etc/containerd/config.toml" <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  stats_collect_period = 120
  cni.bin_dir = "/usr/lib/cni"
END
  cat >"$debian/etc/cni/net.d/10-bridge.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$POD_RANGE"}}]}
END
  cat >"$debian/etc/kubernetes/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
clusterDNS: [$HOST_IP]
clusterDomain: cluster.local
authentication: { webhook: { enabled: false }, x509: { clientCAFile: /etc/kubernetes/tls.crt } }
authorization: { mode: AlwaysAllow }
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 10Mi }
runtimeRequestTimeout: 10m
nodeStatusUpdateFrequency: 30s
END
}

# The machine's first process. It also runs the commands that it receives on port 2222.
write_init() {
  cat >"$debian/init.sh" <<END
#!/bin/bash
export PATH=/usr/local/bin:/usr/sbin:/usr/bin GOGC=400
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; mount -t tmpfs run /run; mount -t cgroup2 cgroup /sys/fs/cgroup
mkdir -p /dev/pts /dev/shm /var/lib/cni; mount -t devpts pts /dev/pts; mount -t tmpfs shm /dev/shm; ln -s /proc/self/fd /dev/fd
mount --make-rshared /
# A power cut would leave empty files here, with which no pod starts.
mount -t tmpfs cni /var/lib/cni
modprobe -a virtio_net overlay br_netfilter veth nf_conntrack
echo node >/proc/sys/kernel/hostname
sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1 net.ipv6.conf.default.disable_ipv6=1
ip link set lo up; ip link set eth0 up; ip address add $NODE_IP/24 dev eth0; ip route add $SERVICE_RANGE via $HOST_IP
ulimit -Sn 1024; ulimit -Hn 524288
busybox nc -ll -p 2222 -e /bin/bash &
containerd >>/var/log/containerd.log 2>&1 &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
for image in /images/*.tar; do
  [ ! -f \$image ] || { until ctr -n k8s.io images import \$image; do sleep 2; done; rm \$image; }
done
mkdir -p -m 777 /volumes/{1..12}; sync
kubelet --config /etc/kubernetes/kubelet.yaml --kubeconfig /etc/kubernetes/kubeconfig --node-ip $NODE_IP --housekeeping-interval 60s \\
  --node-labels topology.kubernetes.io/zone=east >>/var/log/kubelet.log 2>&1 &
kube-proxy --kubeconfig /etc/kubernetes/kubeconfig --cluster-cidr $POD_RANGE --conntrack-max-per-core 0 --iptables-sync-period 10m \\
  >>/var/log/kube-proxy.log 2>&1 &
while :; do wait; sleep 1; done
END
  chmod +x "$debian/init.sh"
}

write_initramfs() {
  local directory=$state/initramfs module
  mkdir -p "$directory"/{dev,root}
  cp "$debian/bin/busybox" "$directory"
  echo '#!/busybox sh' >"$directory/init"
  for module in $(chroot "$debian" modprobe -S "$(ls "$work/kernel/lib/modules")" -a --show-depends virtio_pci virtio_blk |
    awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
    cp "$debian$module" "$directory"
    echo "/busybox insmod /${module##*/}" >>"$directory/init"
  done
  echo '/busybox mount -t devtmpfs dev /dev; /busybox mount -t ext4 /dev/vda /root; exec /busybox switch_root /root /init.sh' >>"$directory/init"
  chmod +x "$directory/init"
  (cd "$directory" && find . | ./busybox cpio -o -H newc >"$state/initrd" 2>/dev/null)
}

write_disk() {
  mkdir -p "$debian"/{images,etc/kubernetes,etc/cni/net.d,etc/containerd}
  cp -L "$programs"/{kubelet,kube-proxy} "$debian/usr/local/bin/"
  cp "$state"/{kubeconfig,tls.crt} "$debian/etc/kubernetes/"
  cp "$OTTLA_IMAGE" "$debian/images/ottla.tar"
  write_pause_image "$debian/images/pause.tar"
  write_settings
  write_init
  write_initramfs
  truncate -s 8G "$state/disk"
  mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 -d "$debian" "$state/disk"
}

# With -icount, the machine's clock slows down when the host is busy. Without it, probes and elections time out.
power_on() {
  qemu-system-x86_64 -accel tcg,tb-size=512 -icount shift=1,sleep=on -cpu Westmere -smp 1 -m 2560 -nodefaults -display none -no-reboot \
    -pidfile "$state/qemu.pid" -serial "file:$state/console.log" -kernel "$work"/kernel/boot/vmlinuz-* -initrd "$state/initrd" \
    -append "console=ttyS0 quiet mitigations=off audit=0 tsc=reliable no_timer_check nowatchdog init_on_alloc=0 panic=1" \
    -drive "file=$state/disk,format=raw,if=virtio" \
    -netdev tap,id=net,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile= -daemonize
}

# The machine loses its page cache, but not the writes that reached its disk.
power_off() {
  kill -9 "$(cat "$state/qemu.pid")"
  within 30 eval "ip link show tap0 | grep -q NO-CARRIER"
}

on_node() { # COMMAND
  printf '{ %s; } 2>&1 </dev/null\nexit\n' "$1" | timeout 300 bash -c "exec 3<>/dev/tcp/$NODE_IP/2222 && cat >&3 && cat <&3"
}

within() { # SECONDS COMMAND...
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >"$state/last-attempt.log" 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "timed out: $*"; tail -n 20 "$state/last-attempt.log"; return 1; }
    sleep 2
  done
}
