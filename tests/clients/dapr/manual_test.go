// Tests the component that the manual shows.

package dapr

import (
	"os"
	"regexp"
	"testing"
)

func TestComponentInTheManual(t *testing.T) {
	page, err := os.ReadFile(os.Getenv("MANUAL"))
	if err != nil {
		t.Fatal(err)
	}
	// A sidecar sets consumerID to the application's ID.
	properties := map[string]string{"consumerID": uniqueName("manual")}
	for _, match := range regexp.MustCompile(`- \{ name: (\w+), value: "(.*)" \}`).FindAllStringSubmatch(string(page), -1) {
		properties[match[1]] = match[2]
	}
	if properties["brokers"] != "localhost:9092" {
		t.Fatalf("the manual's component has changed: %v", properties)
	}
	properties["brokers"] = broker

	topic, ps, r := uniqueName("manual"), startPubsub(t, properties), newReceiver()
	defer func() { _ = ps.Close() }()
	publishNumbered(t, ps, topic, 0, 1)
	subscribe(t, ps, topic, r)
	waitFor(t, 1, r)
}
