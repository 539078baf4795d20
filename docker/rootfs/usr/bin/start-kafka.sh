#!/bin/sh
# The start script path of wurstmeister/kafka.
exec /opt/ottla/run "$@"
