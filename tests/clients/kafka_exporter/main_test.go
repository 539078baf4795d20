// Checks that /metrics reports the same values, under the same names, as kafka_exporter computes over the Kafka protocol.
//
// BROKER is the broker address, METRICS its metrics URL, and EXPORTERS lists the exporter binaries. Without METRICS
// (against Apache Kafka), the exporters are compared only with the reimplementation in wire_test.go.
package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
)

// waitTimeout bounds every wait for an expected event.
const waitTimeout = 30 * time.Second

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func broker(t *testing.T) string {
	address := os.Getenv("BROKER")
	if address == "" {
		t.Fatal("BROKER is not set")
	}
	return address
}

func TestMetricsMatchExporter(t *testing.T) {
	fillBroker(t)
	baseline := collectViaProtocol(t, 4)
	// Exporter 1.7.0 sends OffsetFetch v1, and later releases send v4.
	for _, offsetFetchVersion := range []int16{1, 4} {
		t.Run(fmt.Sprintf("OffsetFetch%d", offsetFetchVersion), func(t *testing.T) {
			assertSameSeries(t, "over the wire", collectViaProtocol(t, offsetFetchVersion), baseline)
			assertBrokerMetrics(t, collectViaProtocol(t, offsetFetchVersion))
		})
	}
	for _, program := range strings.Fields(os.Getenv("EXPORTERS")) {
		for _, flags := range [][]string{nil, {"--kafka.version=1.0.0"}, {"--kafka.version=3.6.0"}} {
			t.Run(filepath.Base(program)+strings.Join(flags, ""), func(t *testing.T) {
				wire, exported := collectViaProtocol(t, 4), scrapeComplete(t, startExporter(t, program, flags...))
				assertSameSeries(t, "the exporter", wire, exported)
				assertBrokerMetrics(t, exported)
			})
		}
	}
}

// scrapeComplete retries until the exporter returns as many series as the protocol does. Every release sometimes drops
// the last sample, because it treats its list as complete while that sample is still being written.
func scrapeComplete(t *testing.T, url string) series {
	t.Helper()
	for attempts := 0; ; attempts++ {
		exported := scrape(t, url, nil)
		if attempts == 20 || len(exported) >= len(collectViaProtocol(t, 4)) {
			return exported
		}
	}
}

// assertBrokerMetrics compares the expected series with the broker's /metrics.
func assertBrokerMetrics(t *testing.T, expected series) {
	t.Helper()
	url := os.Getenv("METRICS")
	if url == "" {
		return
	}
	if assertSameSeries(t, "/metrics", expected, scrape(t, url, expected.families())) {
		t.Logf("%d series of %d families are the same", len(expected), len(expected.families()))
	}
}

func assertSameSeries(t *testing.T, source string, expected, actual series) bool {
	t.Helper()
	lines := differences(expected, actual)
	for _, line := range lines {
		t.Errorf("%s: %s", source, line)
	}
	return len(lines) == 0
}

// startExporter runs an exporter until the test ends and returns its metrics URL.
func startExporter(t *testing.T, program string, flags ...string) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	address := listener.Addr().String()
	must(t, listener.Close())
	flags = append([]string{"--kafka.server=" + broker(t), "--web.listen-address=" + address}, flags...)
	exporter := exec.Command(program, flags...)
	exporter.Stderr = os.Stderr
	must(t, exporter.Start())
	t.Cleanup(func() {
		_ = exporter.Process.Kill()
		_ = exporter.Wait()
	})
	deadline := time.Now().Add(waitTimeout)
	for {
		response, err := http.Get("http://" + address + "/healthz")
		if err == nil {
			response.Body.Close()
			return "http://" + address + "/metrics"
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s is not listening: %v", program, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// fillBroker creates topics and groups in every state that the metrics distinguish, and waits until they are stable.
func fillBroker(t *testing.T) {
	t.Helper()
	config := sarama.NewConfig()
	config.Version = sarama.V2_0_0_0
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 5 * time.Minute
	client, err := sarama.NewClient([]string{broker(t)}, config)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	admin, err := sarama.NewClusterAdminFromClient(client)
	must(t, err)
	producer, err := sarama.NewSyncProducerFromClient(client)
	must(t, err)
	for topic, partitionCount := range map[string]int32{"orders.placed": 3, "cut": 1, "never-written": 2, "gone": 1} {
		must(t, admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: partitionCount, ReplicationFactor: 1}, false))
		settle()
		must(t, client.RefreshMetadata(topic))
	}
	for topic, counts := range map[string][]int{"orders.placed": {5, 7, 0}, "cut": {9}, "gone": {2}} {
		for partition, count := range counts {
			for i := 0; i < count; i++ {
				message := &sarama.ProducerMessage{Topic: topic, Partition: int32(partition), Value: sarama.StringEncoder("x")}
				_, _, err := producer.SendMessage(message)
				must(t, err)
			}
		}
	}
	must(t, admin.DeleteRecords("cut", map[int32]int64{0: 4}))
	commit(t, client, "behind", "orders.placed", map[int32]int64{0: 2, 1: 7, 2: 0})
	// A commit for one partition only. The others report -1 and are excluded from the lag sum.
	commit(t, client, "partial", "orders.placed", map[int32]int64{1: 1})
	// A commit below the log start offset, then commits for two topics, one of which is deleted later.
	commit(t, client, "before \"the\" start\\", "cut", map[int32]int64{0: 1})
	commit(t, client, "two", "orders.placed", map[int32]int64{0: 5})
	commit(t, client, "two", "gone", map[int32]int64{0: 1})
	commit(t, client, "orphan", "gone", map[int32]int64{0: 2})
	startMember(t, config, "reads", "orders.placed")
	startMember(t, config, "waits", "never-written")
	must(t, admin.DeleteTopic("gone"))
	settle()
	waitUntilStable(t)
}

// settle waits for a change to propagate, because Apache Kafka acknowledges changes before they are visible.
func settle() {
	if ms, err := time.ParseDuration(os.Getenv("SETTLE_MS") + "ms"); err == nil {
		time.Sleep(ms)
	}
}

func commit(t *testing.T, client sarama.Client, group, topic string, offsets map[int32]int64) {
	t.Helper()
	manager, err := sarama.NewOffsetManagerFromClient(group, client)
	must(t, err)
	for partition, offset := range offsets {
		partitionManager, err := manager.ManagePartition(topic, partition)
		must(t, err)
		partitionManager.ResetOffset(offset, "")
		partitionManager.MarkOffset(offset, "")
	}
	manager.Commit()
	must(t, manager.Close())
}

// startMember joins a group, consumes the available records and stays in the group until the test ends.
func startMember(t *testing.T, config *sarama.Config, group, topic string) {
	t.Helper()
	consumer, err := sarama.NewConsumerGroup([]string{broker(t)}, group, config)
	must(t, err)
	joined := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- consumer.Consume(ctx, []string{topic}, &reader{joined: joined}) }()
	select {
	case <-joined:
	case err := <-ended:
		t.Fatalf("%s: %v", group, err)
	case <-time.After(waitTimeout):
		t.Fatalf("%s: timed out joining the group", group)
	}
	t.Cleanup(func() {
		cancel()
		<-ended
		consumer.Close()
	})
}

type reader struct{ joined chan struct{} }

func (r *reader) Setup(sarama.ConsumerGroupSession) error {
	close(r.joined)
	return nil
}

func (r *reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message := <-claim.Messages():
			if message != nil {
				session.MarkMessage(message, "")
			}
		case <-session.Context().Done():
			return nil
		}
	}
}

// waitUntilStable returns when the member has committed all records and the metrics have stopped changing.
func waitUntilStable(t *testing.T) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	before := collectViaProtocol(t, 4)
	for {
		time.Sleep(300 * time.Millisecond)
		now := collectViaProtocol(t, 4)
		lag, ok := now[`kafka_consumergroup_lag_sum{consumergroup="reads",topic="orders.placed"}`]
		if ok && lag == 0 && len(differences(before, now)) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the metrics did not stabilize: %v", differences(before, now))
		}
		before = now
	}
}
