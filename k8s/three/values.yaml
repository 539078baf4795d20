# Overrides for three brokers. Load the image into the nodes, or push it to their registry.
replicaCount: 3
