// The franz-go implementation of the client interface.

package secured

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func TestFranzGo(t *testing.T) {
	run(t, "franz-go", func(auth authConfig) client { return franzGoClient{auth} }, map[string]string{
		"wrong password": "SASL_AUTHENTICATION_FAILED",
		"unknown CA":     "certificate signed by unknown authority",
		"create a topic": "TOPIC_AUTHORIZATION_FAILED",
		"produce":        "TOPIC_AUTHORIZATION_FAILED",
		"consume":        "TOPIC_AUTHORIZATION_FAILED",
		"join a group":   "GROUP_AUTHORIZATION_FAILED",
	})
}

type franzGoClient struct{ authConfig }

// withClient runs action with a new client and closes the client afterwards.
func (f franzGoClient) withClient(action func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	options = append(options, kgo.SeedBrokers(f.address()))
	if config := f.tls(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	switch f.mechanism {
	case "PLAIN":
		options = append(options, kgo.SASL(plain.Auth{User: "bob", Pass: f.password}.AsMechanism()))
	case "SCRAM-SHA-256":
		options = append(options, kgo.SASL(scram.Auth{User: "bob", Pass: f.password}.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		options = append(options, kgo.SASL(scram.Auth{User: "bob", Pass: f.password}.AsSha512Mechanism()))
	case "OAUTHBEARER":
		options = append(options, kgo.SASL(oauth.Auth{Token: read("token")}.AsMechanism()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return action(ctx, client)
}

func (f franzGoClient) create(topic string) error {
	return f.withClient(func(ctx context.Context, client *kgo.Client) error {
		request := kmsg.NewPtrCreateTopicsRequest()
		newTopic := kmsg.NewCreateTopicsRequestTopic()
		newTopic.Topic, newTopic.NumPartitions, newTopic.ReplicationFactor = topic, 1, -1
		request.Topics = append(request.Topics, newTopic)
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].ErrorCode)
	})
}

func (f franzGoClient) produce(topic string, count int) error {
	return f.withClient(func(ctx context.Context, client *kgo.Client) error {
		records := make([]*kgo.Record, count)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Value: fmt.Append(nil, i)}
		}
		return client.ProduceSync(ctx, records...).FirstErr()
	})
}

func (f franzGoClient) consume(topic, group string, count int) error {
	return f.withClient(func(ctx context.Context, client *kgo.Client) error {
		for received := 0; received < count; {
			polled := client.PollFetches(ctx)
			if err := polled.Err(); err != nil {
				return err
			}
			received += polled.NumRecords()
		}
		return client.CommitUncommittedOffsets(ctx)
	}, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group))
}
