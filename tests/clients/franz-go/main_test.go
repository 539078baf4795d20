// Package franzgo pins the franz-go release whose own tests the run script executes from the published module.
// It also tests a case that those tests miss.
package franzgo

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const fetchKey = 1

// fetchCounter counts Fetch responses.
type fetchCounter struct{ atomic.Int64 }

func (f *fetchCounter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == fetchKey && err == nil {
		f.Add(1)
	}
}

var _ kgo.HookBrokerRead = (*fetchCounter)(nil)

func newClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	seed := os.Getenv("KGO_SEEDS")
	if _, _, err := net.SplitHostPort(seed); err != nil {
		t.Fatalf("KGO_SEEDS must be set to the broker address: %v", err)
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seed))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func createTopic(t *testing.T, admin *kgo.Client, topic string) {
	t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	requestTopic := kmsg.NewCreateTopicsRequestTopic()
	requestTopic.Topic, requestTopic.NumPartitions, requestTopic.ReplicationFactor = topic, 1, -1
	request.Topics = append(request.Topics, requestTopic)
	response, err := request.RequestWith(context.Background(), admin)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("create %s: %v", topic, err)
	}
	if ms, err := strconv.Atoi(os.Getenv("SETTLE_MS")); err == nil {
		time.Sleep(time.Duration(ms) * time.Millisecond)
	}
}

func deleteTopic(t *testing.T, admin *kgo.Client, topic string) {
	t.Helper()
	request := kmsg.NewPtrDeleteTopicsRequest()
	requestTopic := kmsg.NewDeleteTopicsRequestTopic()
	requestTopic.Topic = kmsg.StringPtr(topic)
	request.TopicNames, request.Topics = []string{topic}, append(request.Topics, requestTopic)
	response, err := request.RequestWith(context.Background(), admin)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("delete %s: %v", topic, err)
	}
}

// A consumer keeps a deleted topic in its fetches for about 15 s. If the broker responded to each immediately, the
// consumer would send about 10,000 fetches a second. The fetch must still wait for data on the remaining topics.
func TestDeletedTopicDoesNotCauseFetchLoop(t *testing.T) {
	const maxWait, window, maxFetches = 500 * time.Millisecond, 3 * time.Second, 30
	suffix := time.Now().UnixNano()
	kept, deleted := fmt.Sprintf("kept-%d", suffix), fmt.Sprintf("gone-%d", suffix)
	admin := newClient(t)
	createTopic(t, admin, kept)
	createTopic(t, admin, deleted)

	var count fetchCounter
	consumer := newClient(t, kgo.ConsumeTopics(kept, deleted), kgo.FetchMaxWait(maxWait), kgo.WithHooks(&count))
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	records := []*kgo.Record{{Topic: kept, Value: []byte("1")}, {Topic: deleted, Value: []byte("1")}}
	if err := admin.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for read := 0; read < len(records); {
		polled := consumer.PollFetches(ctx)
		if err := polled.Err0(); err != nil {
			t.Fatal(err)
		}
		read += polled.NumRecords()
	}
	deleteTopic(t, admin, deleted)

	before := count.Load()
	windowCtx, stop := context.WithTimeout(context.Background(), window)
	defer stop()
	for windowCtx.Err() == nil {
		consumer.PollFetches(windowCtx)
	}
	if n := count.Load() - before; n > maxFetches {
		t.Errorf("%d fetches in %v, each of which may wait %v", n, window, maxWait)
	}

	// A waiting fetch must still return new records.
	sent := time.Now()
	if err := admin.ProduceSync(ctx, &kgo.Record{Topic: kept, Value: []byte("2")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for {
		polled := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatal("the remaining topic no longer returns records")
		}
		if polled.NumRecords() > 0 {
			break
		}
	}
	t.Logf("new record received after %v", time.Since(sent))
}
