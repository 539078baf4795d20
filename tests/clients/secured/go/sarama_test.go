// The Sarama implementation of the client interface.

package secured

import (
	"context"
	"testing"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func TestSarama(t *testing.T) {
	run(t, "Sarama", func(auth authConfig) client { return saramaClient{auth} }, map[string]string{
		"wrong password": "invalid credentials with SASL mechanism SCRAM-SHA-512",
		"unknown CA":     "certificate signed by unknown authority",
		"create a topic": "not authorized to access this topic",
		"produce":        "not authorized to access this topic",
		"consume":        "not authorized to access this topic",
		"join a group":   "not authorized to access this group",
	})
}

type saramaClient struct{ authConfig }

func (s saramaClient) config() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V2_0_0_0 // Dapr's default
	config.Producer.Return.Successes = true
	config.Consumer.Return.Errors = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Rebalance.Retry.Max = 0
	if tls := s.tls(); tls != nil {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, tls
	}
	if s.mechanism == "" {
		return config
	}
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism, sasl.User, sasl.Password = true, sarama.SASLMechanism(s.mechanism), "bob", s.password
	switch s.mechanism {
	case sarama.SASLTypeOAuth:
		sasl.TokenProvider = tokenProvider{}
	case sarama.SASLTypeSCRAMSHA256:
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: scram.SHA256} }
	case sarama.SASLTypeSCRAMSHA512:
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: scram.SHA512} }
	}
	return config
}

type tokenProvider struct{}

func (tokenProvider) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: read("token")}, nil
}

// scramClient is the SCRAM adapter from Sarama's examples, which applications have to supply themselves.
type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (c *scramClient) Begin(user, password, authzID string) error {
	client, err := c.hash.NewClient(user, password, authzID)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}

func (s saramaClient) create(topic string) error {
	admin, err := sarama.NewClusterAdmin([]string{s.address()}, s.config())
	if err != nil {
		return err
	}
	defer admin.Close()
	return admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false)
}

func (s saramaClient) produce(topic string, count int) error {
	producer, err := sarama.NewSyncProducer([]string{s.address()}, s.config())
	if err != nil {
		return err
	}
	defer producer.Close()
	for range count {
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("x")}); err != nil {
			return err
		}
	}
	return nil
}

func (s saramaClient) consume(topic, group string, count int) error {
	member, err := sarama.NewConsumerGroup([]string{s.address()}, group, s.config())
	if err != nil {
		return err
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	reader := &reader{expected: count, done: cancel}
	if err := member.Consume(ctx, []string{topic}, reader); err != nil {
		return err
	}
	if reader.received < count {
		return context.DeadlineExceeded
	}
	return nil
}

type reader struct {
	received, expected int
	done               func()
}

func (*reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		if r.received++; r.received == r.expected {
			r.done()
		}
	}
	return nil
}
