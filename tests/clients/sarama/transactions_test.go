// Tests transactions and producer fencing.

package main

import (
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
)

// Commits one transaction, aborts one, and commits a third that includes a group offset.
func TestTransactions(t *testing.T) {
	for _, version := range featureVersions() {
		version := version
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			topic, group := createTopic(t, version, 1), uniqueName("group")
			producer := newTransactionalProducer(t, version, uniqueName("transaction"))
			defer func() { must(t, producer.Close()) }()

			must(t, producer.BeginTxn())
			must(t, sendOne(producer, topic, "kept"))
			must(t, producer.CommitTxn())
			must(t, producer.BeginTxn())
			must(t, sendOne(producer, topic, "dropped"))
			must(t, producer.AbortTxn())
			must(t, producer.BeginTxn())
			must(t, sendOne(producer, topic, "kept too"))
			offset := &sarama.PartitionOffsetMetadata{Partition: 0, Offset: 1}
			must(t, producer.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{topic: {offset}}, group))
			must(t, producer.CommitTxn())

			expectValues(t, version, topic, sarama.ReadCommitted, "kept", "kept too")
			expectValues(t, version, topic, sarama.ReadUncommitted, "kept", "dropped", "kept too")
			eventually(t, "the offset of the transaction", func() bool { return committedOffset(t, version, group, topic) == 1 })
		})
	}
}

// A second producer with the same transactional ID aborts the open transaction and fences the first producer.
func TestSecondProducerFencesTheFirst(t *testing.T) {
	for _, version := range featureVersions() {
		version := version
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			topic, id := createTopic(t, version, 1), uniqueName("transaction")
			first := newTransactionalProducer(t, version, id)
			must(t, first.BeginTxn())
			must(t, sendOne(first, topic, "early"))

			second := newTransactionalProducer(t, version, id)
			defer func() { must(t, second.Close()) }()
			err := first.CommitTxn()
			if !errors.Is(err, sarama.ErrProducerFenced) && !errors.Is(err, sarama.ErrInvalidProducerEpoch) {
				t.Errorf("a fenced producer's commit: %v", err)
			}
			_ = first.Close()

			must(t, second.BeginTxn())
			must(t, sendOne(second, topic, "late"))
			must(t, second.CommitTxn())
			expectValues(t, version, topic, sarama.ReadCommitted, "late")
		})
	}
}

func newTransactionalProducer(t *testing.T, version sarama.KafkaVersion, id string) sarama.SyncProducer {
	t.Helper()
	settings := config(version)
	settings.Producer.Idempotent = true
	settings.Producer.RequiredAcks = sarama.WaitForAll
	settings.Producer.Transaction.ID = id
	settings.Net.MaxOpenRequests = 1
	var producer sarama.SyncProducer
	// Sarama 1.41 does not retry while another producer's transaction is being aborted, so the caller has to.
	eventually(t, "a producer", func() bool {
		var err error
		producer, err = sarama.NewSyncProducer(brokers(), settings)
		if !errors.Is(err, sarama.ErrConcurrentTransactions) {
			must(t, err)
		}
		return err == nil
	})
	return producer
}

func sendOne(producer sarama.SyncProducer, topic, value string) error {
	_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
	return err
}

// expectValues checks that a consumer at this isolation level reads these values first, in this order.
func expectValues(t *testing.T, version sarama.KafkaVersion, topic string, level sarama.IsolationLevel, values ...string) {
	t.Helper()
	settings := config(version)
	settings.Consumer.IsolationLevel = level
	consumer, err := sarama.NewConsumer(brokers(), settings)
	must(t, err)
	defer func() { must(t, consumer.Close()) }()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	must(t, err)
	defer func() { must(t, partition.Close()) }()
	timeout := time.After(waitTimeout)
	for _, value := range values {
		select {
		case message := <-partition.Messages():
			if string(message.Value) != value {
				t.Fatalf("%q where %q was expected", message.Value, value)
			}
		case err := <-partition.Errors():
			t.Fatalf("consume: %v", err)
		case <-timeout:
			t.Fatalf("no %q within %v", value, waitTimeout)
		}
	}
}

// committedOffset returns the group's offset, or -1 if there is none.
func committedOffset(t *testing.T, version sarama.KafkaVersion, group, topic string) int64 {
	t.Helper()
	response, err := clusterAdmin(t, version).ListConsumerGroupOffsets(group, map[string][]int32{topic: {0}})
	must(t, err)
	return response.GetBlock(topic, 0).Offset
}
