// Runs Dapr's own conformance suites for the pub/sub component and the binding.

package dapr

import "testing"

// Dapr's suites spend most of their time sleeping, so all Kafka versions run in parallel.
func TestPubsubConformance(t *testing.T) {
	for _, version := range kafkaVersions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			topics := map[string]any{
				"testTopicName":       uniqueName("testTopic"),
				"testTopicForBulkSub": uniqueName("testTopicBulk"),
				"testMultiTopic1Name": uniqueName("multiTopic1"),
				"testMultiTopic2Name": uniqueName("multiTopic2"),
			}
			pubsubConformance(t, componentMetadata(uniqueName("pubsubgroup"), map[string]string{"version": version}), topics)
		})
	}
}

// Dapr's CI only writes to the binding. Its suite can also read, and this test enables that.
func TestBindingConformance(t *testing.T) {
	for _, version := range kafkaVersions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			topic := uniqueName("binding-topic")
			bindingConformance(t, componentMetadata(uniqueName("bindinggroup"), map[string]string{
				"version": version, "topics": topic, "publishTopic": topic,
			}))
		})
	}
}
