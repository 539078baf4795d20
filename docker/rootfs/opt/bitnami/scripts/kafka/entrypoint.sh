#!/bin/sh
# The entrypoint path of bitnami/kafka. Ottla needs no setup here.
exec "$@"
