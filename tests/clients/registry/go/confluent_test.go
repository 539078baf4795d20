// Implements the client interface with confluent-kafka-go.

package registry

import (
	"errors"
	"os"
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/rest"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
)

type confluent struct{ schemaregistry.Client }

func newConfluent(t *testing.T) confluent {
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig(os.Getenv("REGISTRY")))
	check(t, err)
	return confluent{client}
}

func info(s schema) schemaregistry.SchemaInfo {
	result := schemaregistry.SchemaInfo{Schema: s.text, SchemaType: s.kind}
	for _, r := range s.references {
		result.References = append(result.References, schemaregistry.Reference{Name: r.name, Subject: r.subject, Version: r.version})
	}
	return result
}

func (c confluent) register(subject string, s schema) (int, error) {
	return c.Register(subject, info(s), false)
}

func (c confluent) versions(subject string) ([]int, error) { return c.GetAllVersions(subject) }

func (c confluent) isCompatible(subject string, s schema) (bool, error) {
	return c.TestSubjectCompatibility(subject, info(s))
}

func (c confluent) text(id int, subject string) (string, error) {
	clearErr := c.ClearCaches()
	result, err := c.GetBySubjectAndID(subject, id)
	return result.Schema, errors.Join(clearErr, err)
}

func (c confluent) deleteVersion(subject string, version int, permanent bool) error {
	_, err := c.DeleteSubjectVersion(subject, version, permanent)
	return err
}

func (c confluent) deleteSubject(subject string, permanent bool) ([]int, error) {
	return c.DeleteSubject(subject, permanent)
}

func (c confluent) errorCode(err error) int {
	var restErr *rest.Error
	if errors.As(err, &restErr) {
		return restErr.Code
	}
	return 0
}

// The Protobuf serializer registers the message's file descriptor itself. The others are given a schema ID.
func (c confluent) serialize(t *testing.T, f format, topic string, s schema, o order) []byte {
	var serializer serde.Serializer
	var err error
	var value any = &o
	settings := serde.NewSerializerConfig()
	if f.name != "protobuf" {
		settings.AutoRegisterSchemas = false
		settings.UseSchemaID, err = c.register(topic+"-value", s)
		check(t, err)
	}
	switch f.name {
	case "avro":
		serializer, err = avrov2.NewSerializer(c, serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: *settings})
	case "json":
		config := jsonschema.NewSerializerConfig()
		config.SerializerConfig, config.EnableValidation = *settings, true
		serializer, err = jsonschema.NewSerializer(c, serde.ValueSerde, config)
	case "protobuf":
		value = toMessage(t, o)
		serializer, err = protobuf.NewSerializer(c, serde.ValueSerde, protobuf.NewSerializerConfig())
	}
	check(t, err)
	bytes, err := serializer.Serialize(topic, value)
	check(t, err)
	return bytes
}

func (c confluent) deserialize(t *testing.T, f format, topic string, value []byte) order {
	var deserializer serde.Deserializer
	var err error
	var decoded order
	switch f.name {
	case "avro":
		deserializer, err = avrov2.NewDeserializer(c, serde.ValueSerde, avrov2.NewDeserializerConfig())
	case "json":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		deserializer, err = jsonschema.NewDeserializer(c, serde.ValueSerde, config)
	case "protobuf":
		message := message(t, "noted")
		deserializer, err := protobuf.NewDeserializer(c, serde.ValueSerde, protobuf.NewDeserializerConfig())
		check(t, err)
		check(t, deserializer.DeserializeInto(topic, value, message))
		return fromMessage(t, message)
	}
	check(t, err)
	check(t, deserializer.DeserializeInto(topic, value, &decoded))
	return decoded
}
