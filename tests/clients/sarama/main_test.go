// Tests a broker with Sarama at every protocol version that Sarama supports. This file holds the shared helpers.
//
// The broker address comes from BROKER. Sarama has one logger per process, so a logged error fails the run at its end,
// whichever test caused it.
package main

import (
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
)

// waitTimeout bounds every wait for an expected event.
const waitTimeout = 30 * time.Second

func TestMain(m *testing.M) {
	log := &errorLog{}
	sarama.Logger = log
	status := m.Run()
	if lines := log.lines(); len(lines) > 0 {
		fmt.Printf("--- FAIL: ClientLog\n")
		for _, line := range lines {
			fmt.Printf("main_test.go:0: sarama logged: %s\n", line)
		}
		status = 1
	} else {
		fmt.Println("--- PASS: ClientLog")
	}
	os.Exit(status)
}

// errorLog collects the Sarama log lines that indicate a failure.
type errorLog struct {
	mutex   sync.Mutex
	matches []string
}

var errorKeywords = []string{
	"error", "fail", "retry", "abandon", "unexpected", "eof", "reset by peer", "timed out", "timeout", "invalid",
	"out of range", "unknown", "not the leader", "shutting down because", "disconnect", "unable",
}

// benignMessages are not broker faults. In every Sarama release and with any broker, a starting producer may find that
// it closed its own connection, and reconnect. When the broker is at fault, the line says "because kafka server".
// A transactional producer retries until the previous transaction's markers are written, which happens after the response.
// Closing a consumer group does not wait for the goroutine that polls the partition counts, which then finds the client closed.
var benignMessages = []string{
	"kafka: broker not connected", "use of closed network connection", "state change to [retrying-", "abandoning broker",
	"another concurrent operation on the same transaction", "txnmgr/transition", "successful to add partitions txn",
	sarama.ErrClosedClient.Error(),
}

func (l *errorLog) add(line string) {
	for _, part := range benignMessages {
		if strings.Contains(line, part) {
			return
		}
	}
	lower := strings.ToLower(strings.ReplaceAll(line, sarama.ErrNoError.Error(), ""))
	for _, word := range errorKeywords {
		if strings.Contains(lower, word) {
			l.mutex.Lock()
			l.matches = append(l.matches, strings.TrimSpace(line))
			l.mutex.Unlock()
			return
		}
	}
}

func (l *errorLog) lines() []string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return append([]string(nil), l.matches...)
}

func (l *errorLog) Print(v ...interface{})                 { l.add(fmt.Sprint(v...)) }
func (l *errorLog) Printf(format string, v ...interface{}) { l.add(fmt.Sprintf(format, v...)) }
func (l *errorLog) Println(v ...interface{})               { l.add(fmt.Sprintln(v...)) }

func brokers() []string { return []string{os.Getenv("BROKER")} }

// nodeCount returns the number of brokers, which is also the replication factor of test topics.
func nodeCount() int {
	if count, err := strconv.Atoi(os.Getenv("NODES")); err == nil {
		return count
	}
	return 1
}

// versions returns the Kafka versions from 0.11 on that Sarama supports. old_test.go covers the earlier ones.
func versions() []sarama.KafkaVersion {
	var selected []sarama.KafkaVersion
	for _, version := range sarama.SupportedVersions {
		if version.IsAtLeast(sarama.V0_11_0_0) {
			selected = append(selected, version)
		}
	}
	return selected
}

// featureVersions returns the versions that end in ".0", at which Sarama changes its requests.
func featureVersions() []sarama.KafkaVersion {
	var selected []sarama.KafkaVersion
	for _, version := range versions() {
		if strings.HasSuffix(version.String(), ".0") {
			selected = append(selected, version)
		}
	}
	return selected
}

func config(version sarama.KafkaVersion) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = version
	config.ClientID = "sarama-suite"
	config.Producer.Return.Successes = true
	config.Consumer.Return.Errors = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.MaxWaitTime = 100 * time.Millisecond
	return config
}

// uniqueName returns a name that is unique across tests and runs.
func uniqueName(prefix string) string {
	return fmt.Sprintf("%s-%08x", prefix, rand.Uint32())
}

func createTopic(t *testing.T, version sarama.KafkaVersion, partitions int32) string {
	t.Helper()
	admin := clusterAdmin(t, version)
	topic := uniqueName("topic")
	must(t, admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: int16(nodeCount())}, false))
	settle()
	return topic
}

func clusterAdmin(t *testing.T, version sarama.KafkaVersion) sarama.ClusterAdmin {
	t.Helper()
	admin, err := sarama.NewClusterAdmin(brokers(), config(version))
	must(t, err)
	t.Cleanup(func() {
		if err := admin.Close(); err != nil {
			t.Errorf("close the admin client: %v", err)
		}
	})
	return admin
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// settle waits for a metadata change to propagate. Only Apache Kafka, which lacks read-your-writes, needs SETTLE_MS.
func settle() {
	if ms, err := strconv.Atoi(os.Getenv("SETTLE_MS")); err == nil {
		time.Sleep(time.Duration(ms) * time.Millisecond)
	}
}

// eventually polls the condition, and fails the test with the description on timeout.
func eventually(t *testing.T, description string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %v waiting for: %s", waitTimeout, description)
		}
		time.Sleep(5 * time.Millisecond)
	}
}
