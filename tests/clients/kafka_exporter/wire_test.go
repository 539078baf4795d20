// Reimplements kafka_exporter's collection, so that the comparison also runs without an exporter binary.

package main

import (
	"strconv"
	"testing"

	"github.com/IBM/sarama"
)

// collectViaProtocol sends the exporter's requests in the exporter's versions and aggregates them in the same way.
// A topic with any commit reports every partition. Partitions without a commit report -1, which the lag sum excludes.
func collectViaProtocol(t *testing.T, offsetFetchVersion int16) series {
	t.Helper()
	config := sarama.NewConfig()
	config.Version = sarama.V2_0_0_0
	config.Metadata.AllowAutoTopicCreation = false
	client, err := sarama.NewClient([]string{broker(t)}, config)
	must(t, err)
	defer client.Close()
	samples := series{}
	samples.add("kafka_brokers", float64(len(client.Brokers())))
	topics, err := client.Topics()
	must(t, err)
	endOffsets := map[string]map[int32]int64{}
	for _, topic := range topics {
		endOffsets[topic] = collectPartitions(t, client, topic, samples)
	}
	for _, node := range client.Brokers() {
		samples.add("kafka_broker_info", 1, "id", strconv.Itoa(int(node.ID())), "address", node.Addr())
		if connected, _ := node.Connected(); !connected {
			must(t, node.Open(config))
		}
		collectGroups(t, node, offsetFetchVersion, endOffsets, samples)
	}
	return samples
}

func collectPartitions(t *testing.T, client sarama.Client, topic string, samples series) map[int32]int64 {
	t.Helper()
	indexes, err := client.Partitions(topic)
	must(t, err)
	samples.add("kafka_topic_partitions", float64(len(indexes)), "topic", topic)
	endOffsets := map[int32]int64{}
	for _, index := range indexes {
		leader, err := client.Leader(topic, index)
		must(t, err)
		start, err := client.GetOffset(topic, index, sarama.OffsetOldest)
		must(t, err)
		endOffsets[index], err = client.GetOffset(topic, index, sarama.OffsetNewest)
		must(t, err)
		replicas, err := client.Replicas(topic, index)
		must(t, err)
		inSync, err := client.InSyncReplicas(topic, index)
		must(t, err)
		for name, value := range map[string]float64{
			"leader":                     float64(leader.ID()),
			"current_offset":             float64(endOffsets[index]),
			"oldest_offset":              float64(start),
			"replicas":                   float64(len(replicas)),
			"in_sync_replica":            float64(len(inSync)),
			"leader_is_preferred":        boolToFloat(leader.ID() == replicas[0]),
			"under_replicated_partition": boolToFloat(len(inSync) < len(replicas)),
		} {
			samples.add("kafka_topic_partition_"+name, value, "topic", topic, "partition", strconv.Itoa(int(index)))
		}
	}
	return endOffsets
}

func collectGroups(t *testing.T, node *sarama.Broker, version int16, endOffsets map[string]map[int32]int64, samples series) {
	t.Helper()
	listed, err := node.ListGroups(&sarama.ListGroupsRequest{})
	must(t, err)
	var ids []string
	for id := range listed.Groups {
		ids = append(ids, id)
	}
	described, err := node.DescribeGroups(&sarama.DescribeGroupsRequest{Groups: ids})
	must(t, err)
	for _, group := range described.Groups {
		samples.add("kafka_consumergroup_members", float64(len(group.Members)), "consumergroup", group.GroupId)
		request := &sarama.OffsetFetchRequest{ConsumerGroup: group.GroupId, Version: version}
		for topic, indexes := range endOffsets {
			for index := range indexes {
				request.AddPartition(topic, index)
			}
		}
		response, err := node.FetchOffset(request)
		must(t, err)
		for topic, blocks := range response.Blocks {
			collectOffsets(group.GroupId, topic, blocks, endOffsets[topic], samples)
		}
	}
}

func collectOffsets(group, topic string, blocks map[int32]*sarama.OffsetFetchResponseBlock, endOffsets map[int32]int64, samples series) {
	any := false
	for _, block := range blocks {
		any = any || block.Offset != -1
	}
	if !any {
		return
	}
	var offsets, lags int64
	for index, block := range blocks {
		lag := int64(-1)
		if block.Offset != -1 {
			lag = endOffsets[index] - block.Offset
			lags += lag
		}
		offsets += block.Offset
		labels := []string{"consumergroup", group, "topic", topic, "partition", strconv.Itoa(int(index))}
		samples.add("kafka_consumergroup_current_offset", float64(block.Offset), labels...)
		samples.add("kafka_consumergroup_lag", float64(lag), labels...)
	}
	samples.add("kafka_consumergroup_current_offset_sum", float64(offsets), "consumergroup", group, "topic", topic)
	samples.add("kafka_consumergroup_lag_sum", float64(lags), "consumergroup", group, "topic", topic)
}

func boolToFloat(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
