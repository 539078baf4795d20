// Tests event delivery across restarts, rebalances and producer options.

package dapr

import (
	"context"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/pubsub"
)

// receiver counts the deliveries of each event number.
type receiver struct {
	sync.Mutex
	deliveries map[int]int
	change     chan struct{}
}

func newReceiver() *receiver {
	return &receiver{deliveries: map[int]int{}, change: make(chan struct{}, 1)}
}

func (r *receiver) handle(_ context.Context, message *pubsub.NewMessage) error {
	n, err := strconv.Atoi(string(message.Data))
	if err != nil {
		n = -1
	}
	r.Lock()
	r.deliveries[n]++
	r.Unlock()
	select {
	case r.change <- struct{}{}:
	default:
	}
	return nil
}

func (r *receiver) distinct() int {
	r.Lock()
	defer r.Unlock()
	return len(r.deliveries)
}

// countOutside returns how many of the received events are not in [from, to).
func (r *receiver) countOutside(from, to int) (count int) {
	r.Lock()
	defer r.Unlock()
	for n := range r.deliveries {
		if n < from || n >= to {
			count++
		}
	}
	return count
}

func (r *receiver) countDuplicates() (count int) {
	r.Lock()
	defer r.Unlock()
	for _, deliveries := range r.deliveries {
		if deliveries > 1 {
			count++
		}
	}
	return count
}

// waitFor blocks until the receivers' counts of distinct events add up to count.
func waitFor(t *testing.T, count int, receivers ...*receiver) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for {
		sum := 0
		for _, r := range receivers {
			sum += r.distinct()
		}
		if sum >= count {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d events after %v", sum, count, waitTimeout)
		}
		select {
		case <-receivers[0].change:
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func subscribe(t *testing.T, ps pubsub.PubSub, topic string, r *receiver) {
	t.Helper()
	if err := ps.Subscribe(context.Background(), pubsub.SubscribeRequest{Topic: topic}, r.handle); err != nil {
		t.Fatalf("subscribe: %v", err)
	}
}

// A restarted sidecar resumes from its committed offsets. If a broker does not support the component's OffsetCommit
// version, the failure is silent: everything looks healthy until the restart.
func TestRestart(t *testing.T) {
	const events, partitions = 1000, 3
	for _, version := range kafkaVersions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			topic, group := uniqueName("restart"), uniqueName("restart")
			properties := componentMetadata(group, map[string]string{"version": version})
			createTopic(t, topic, partitions)

			first, before := startPubsub(t, properties), newReceiver()
			subscribe(t, first, topic, before)
			publishNumbered(t, first, topic, 0, events)
			waitFor(t, events, before)
			if err := first.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
			if n := before.countDuplicates(); n != 0 {
				t.Errorf("%d events were delivered more than once without a restart or rebalance", n)
			}
			if sum := committedOffsetSum(t, group, topic, partitions); sum != events {
				t.Errorf("committed %d of %d", sum, events)
			}

			second, after := startPubsub(t, properties), newReceiver()
			defer func() { _ = second.Close() }()
			subscribe(t, second, topic, after)
			publishNumbered(t, second, topic, events, 2*events)
			waitFor(t, events, after)
			if n := after.countOutside(events, 2*events); n != 0 {
				t.Errorf("%d events from before the restart were redelivered", n)
			}
		})
	}
}

// Continues the run that ended at event RESUME_AT, perhaps on the broker that this one has replaced.
func TestResume(t *testing.T) {
	const events, partitions = 100, 3
	name := "resume"
	from, err := strconv.Atoi(os.Getenv("RESUME_AT"))
	if err != nil {
		name = uniqueName(name)
	}
	if from == 0 {
		createTopic(t, name, partitions)
	}
	ps, r := startPubsub(t, componentMetadata(name, nil)), newReceiver()
	publishNumbered(t, ps, name, from, from+events)
	subscribe(t, ps, name, r)
	waitFor(t, events, r)
	if err := ps.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if n := r.countOutside(from, from+events) + r.countDuplicates(); n != 0 {
		t.Errorf("%d events were redelivered", n)
	}
	if sum := committedOffsetSum(t, name, name, partitions); sum != int64(from+events) {
		t.Errorf("committed %d of %d", sum, from+events)
	}
}

// Measures a small broker as an application sees it: 1,000 events, each published after the previous acknowledgement.
func TestThousandEvents(t *testing.T) {
	const events, partitions = 1000, 3
	topic := uniqueName("thousand")
	createTopic(t, topic, partitions)
	ps, r := startPubsub(t, componentMetadata(uniqueName("thousand"), nil)), newReceiver()
	defer func() { _ = ps.Close() }()
	subscribe(t, ps, topic, r)
	startTime := time.Now()
	publishNumbered(t, ps, topic, 0, events)
	published := time.Since(startTime)
	waitFor(t, events, r)
	t.Logf("%d events: published after %v, received after %v", events, published, time.Since(startTime))
	if n := r.countOutside(0, events) + r.countDuplicates(); n != 0 {
		t.Errorf("%d events were duplicates or were never published", n)
	}
}

// Two sidecars of one app share the partitions. When one leaves, the other takes over its partitions.
func TestTwoSidecars(t *testing.T) {
	const events, partitions = 300, 4
	for _, strategy := range strategies {
		t.Run(strategy, func(t *testing.T) {
			t.Parallel()
			topic := uniqueName("sidecars")
			properties := componentMetadata(uniqueName("sidecars"), map[string]string{"consumerGroupRebalanceStrategy": strategy})
			createTopic(t, topic, partitions)
			one, two := startPubsub(t, properties), startPubsub(t, properties)
			defer func() { _ = one.Close() }()
			receiverOne, receiverTwo := newReceiver(), newReceiver()
			subscribe(t, one, topic, receiverOne)
			subscribe(t, two, topic, receiverTwo)

			sent := 0
			for deadline := time.Now().Add(waitTimeout); receiverOne.distinct() == 0 || receiverTwo.distinct() == 0; sent++ {
				if time.Now().After(deadline) {
					t.Fatalf("of %d events one sidecar saw %d, the other %d", sent, receiverOne.distinct(), receiverTwo.distinct())
				}
				publishNumbered(t, one, topic, sent, sent+1)
			}
			if err := two.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
			publishNumbered(t, one, topic, sent, sent+events)
			deliveredAfterClose := func() int { return events - countMissing(sent, sent+events, receiverOne) }
			deadline := time.Now().Add(waitTimeout)
			for deliveredAfterClose() < events && time.Now().Before(deadline) {
				time.Sleep(20 * time.Millisecond)
			}
			if n := deliveredAfterClose(); n < events {
				t.Errorf("the remaining sidecar received %d of %d events", n, events)
			}
			if n := countMissing(0, sent, receiverOne, receiverTwo); n != 0 {
				t.Errorf("%d of the first %d events reached neither sidecar", n, sent)
			}
		})
	}
}

// countMissing returns how many events in [from, to) reached none of the receivers.
func countMissing(from, to int, receivers ...*receiver) (count int) {
	for n := from; n < to; n++ {
		seen := false
		for _, r := range receivers {
			r.Lock()
			seen = seen || r.deliveries[n] > 0
			r.Unlock()
		}
		if !seen {
			count++
		}
	}
	return count
}

// Covers the producer options that a user can set: required acks and compression.
func TestPublishOptions(t *testing.T) {
	for name, options := range publishOptions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := uniqueName("options")
			createTopic(t, topic, 1)
			ps, r := startPubsub(t, componentMetadata(uniqueName("options"), options)), newReceiver()
			defer func() { _ = ps.Close() }()
			subscribe(t, ps, topic, r)
			publishNumbered(t, ps, topic, 0, 100)
			waitFor(t, 100, r)
			if n := r.countOutside(0, 100); n != 0 {
				t.Errorf("%d received events were never published", n)
			}
		})
	}
}
