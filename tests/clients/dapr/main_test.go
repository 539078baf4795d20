// Package dapr tests a broker with Dapr's Kafka components: their conformance suites, and cases that those omit.
package dapr

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"maps"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/dapr/components-contrib/pubsub"
	kafkapubsub "github.com/dapr/components-contrib/pubsub/kafka"
	"github.com/dapr/kit/logger"
)

// waitTimeout bounds every wait for an expected event. It matches the 60 s of Dapr's own suite.
const waitTimeout = 60 * time.Second

var broker = os.Getenv("BROKER")

func TestMain(m *testing.M) {
	if broker == "" {
		panic("BROKER must be set to the broker address")
	}
	os.Exit(m.Run())
}

func quietLogger() logger.Logger {
	log := logger.NewLogger("dapr.kafka")
	log.SetOutputLevel(logger.WarnLevel)
	return log
}

// uniqueName adds a random suffix so that two runs against one broker do not collide.
func uniqueName(name string) string {
	var suffix [4]byte
	if _, err := rand.Read(suffix[:]); err != nil {
		panic(err)
	}
	return name + "-" + hex.EncodeToString(suffix[:])
}

// componentMetadata returns the metadata that a Dapr user would write, with the overrides applied.
func componentMetadata(group string, overrides map[string]string) map[string]string {
	properties := map[string]string{
		"brokers":       broker,
		"consumerGroup": group,
		"authRequired":  "false",
		"initialOffset": "oldest",
	}
	maps.Copy(properties, overrides)
	return properties
}

func startPubsub(t *testing.T, properties map[string]string) pubsub.PubSub {
	t.Helper()
	ps := kafkapubsub.NewKafka(quietLogger())
	if err := initPubsub(context.Background(), ps, properties); err != nil {
		t.Fatalf("init: %v", err)
	}
	return ps
}

// publishNumbered publishes the numbers [from, to) as events whose key is the number.
func publishNumbered(t *testing.T, ps pubsub.PubSub, topic string, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		event := strconv.Itoa(n)
		request := &pubsub.PublishRequest{
			Data: []byte(event), PubsubName: "kafka", Topic: topic,
			Metadata: map[string]string{"partitionKey": event},
		}
		if err := publish(context.Background(), ps, request); err != nil {
			t.Fatalf("event %d: %v", n, err)
		}
	}
}

func newAdmin(t *testing.T) sarama.ClusterAdmin {
	t.Helper()
	config := sarama.NewConfig()
	config.Version = sarama.V2_0_0_0
	a, err := sarama.NewClusterAdmin([]string{broker}, config)
	if err != nil {
		t.Fatalf("admin: %v", err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

func createTopic(t *testing.T, topic string, partitions int32) {
	t.Helper()
	detail := &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: 1}
	if err := newAdmin(t).CreateTopic(topic, detail, false); err != nil {
		t.Fatalf("create %s: %v", topic, err)
	}
	if ms, err := strconv.Atoi(os.Getenv("SETTLE_MS")); err == nil {
		time.Sleep(time.Duration(ms) * time.Millisecond)
	}
}

// committedOffsetSum adds up the group's committed offsets over the partitions of the topic.
func committedOffsetSum(t *testing.T, group, topic string, partitions int32) int64 {
	t.Helper()
	requested := map[string][]int32{topic: {}}
	for p := range partitions {
		requested[topic] = append(requested[topic], p)
	}
	response, err := newAdmin(t).ListConsumerGroupOffsets(group, requested)
	if err != nil {
		t.Fatalf("offsets of %s: %v", group, err)
	}
	var sum int64
	for p := range partitions {
		block := response.GetBlock(topic, p)
		if block == nil || block.Err != sarama.ErrNoError {
			t.Fatalf("offset of %s/%d: %+v", topic, p, block)
		}
		sum += max(block.Offset, 0)
	}
	return sum
}
