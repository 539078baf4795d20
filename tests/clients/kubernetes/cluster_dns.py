"""A DNS server for the names of Services and pods, which it takes from the EndpointSlices."""

import random
import socket
import struct
import threading

from control_plane import NODE_IP

TYPE_A = 1
NXDOMAIN = 3


def addresses_of(name, slices):
    """There is no kube-proxy, so a Service's name resolves to the addresses of its ready pods."""
    addresses = []
    for item in list(slices.values()):
        metadata = item["metadata"]
        service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
        for endpoint in item.get("endpoints") or []:
            if endpoint["conditions"].get("ready") and name in (service, f"{endpoint.get('hostname')}.{service}"):
                addresses += endpoint["addresses"]
    random.shuffle(addresses)
    return addresses


def answer(query, slices):
    labels, offset = [], 12
    while length := query[offset]:
        labels.append(query[offset + 1:offset + 1 + length].decode())
        offset += 1 + length
    (record_type,) = struct.unpack_from("!H", query, offset + 1)
    addresses = addresses_of(".".join(labels).lower(), slices)
    records = [struct.pack("!HHHIH4s", 0xC00C, TYPE_A, 1, 0, 4, socket.inet_aton(address))
               for address in addresses if record_type == TYPE_A]
    header = struct.pack("!HHHHH", 0x8580 | (0 if addresses else NXDOMAIN), 1, len(records), 0, 0)
    return query[:2] + header + query[12:offset + 5] + b"".join(records)


def start(api):
    slices = api.mirror("/apis/discovery.k8s.io/v1/endpointslices")
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((NODE_IP, 53))

    def serve():
        while True:
            query, client = server.recvfrom(512)
            server.sendto(answer(query, slices), client)

    threading.Thread(target=serve, daemon=True).start()
