# A workload in the OpenMessaging Benchmark format.
name: 1 topic, 16 partitions, 1 KB
topics: 1
partitionsPerTopic: 16
messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 0.5
subscriptionsPerTopic: 1
consumerPerSubscription: 1
producersPerTopic: 1
producerRate: 50000
consumerBacklogSizeGB: 0
testDurationMinutes: 1
warmupDurationMinutes: 0.5
