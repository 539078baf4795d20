// Tests the admin operations that only the newest Sarama release has.

package main

import (
	"testing"

	"github.com/IBM/sarama"
)

func TestAdminNewest(t *testing.T) {
	version := sarama.MaxVersion
	admin := clusterAdmin(t, version)
	topic := createTopic(t, version, 2)
	group := uniqueName("group")

	listed, err := admin.ListOffsets(map[string]map[int32]int64{topic: {0: sarama.OffsetNewest}}, nil)
	must(t, err)
	if entry := listed[topic][0]; entry == nil || entry.Err != sarama.ErrNoError || entry.Offset != 0 {
		t.Errorf("listed %+v", entry)
	}
	offsets := map[string]map[int32]sarama.OffsetAndMetadata{topic: {0: {Offset: 0, Metadata: "set by the admin"}}}
	altered, err := admin.AlterConsumerGroupOffsets(group, offsets, nil)
	must(t, err)
	for topic, partitions := range altered.Errors {
		for partition, code := range partitions {
			if code != sarama.ErrNoError {
				t.Errorf("%s-%d: %v", topic, partition, code)
			}
		}
	}
	batch, err := admin.ListConsumerGroupOffsetsBatch(map[string]map[string][]int32{group: {topic: {0}}})
	must(t, err)
	if batch[group] == nil {
		t.Errorf("batch %+v", batch)
	}
	coordinator, err := admin.Coordinator(group)
	must(t, err)
	if nodeCount() == 1 && coordinator.Addr() != brokers()[0] {
		t.Errorf("coordinator at %s", coordinator.Addr())
	}
}
