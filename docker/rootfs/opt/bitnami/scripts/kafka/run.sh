#!/bin/sh
# The start script path of bitnami/kafka.
exec /opt/ottla/run "$@"
