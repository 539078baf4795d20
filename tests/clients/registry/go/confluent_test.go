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

// The serializer finds a topic's subject through an association, and a cascading delete removes that subject.
func TestAssociation(t *testing.T) {
	c, topic := newConfluent(t), os.Getenv("RUN_ID")+"-go-associated"
	subject := topic + "-orders"
	_, err := c.register(subject, shopSchema(t, c, formats[0], "order"))
	check(t, err)
	request := schemaregistry.AssociationCreateOrUpdateRequest{
		ResourceName: topic, ResourceNamespace: "cluster", ResourceID: topic + "-id",
		Associations: []schemaregistry.AssociationCreateOrUpdateInfo{{Subject: subject}},
	}
	_, err = c.CreateAssociation(request)
	check(t, err)
	request.Associations[0].Lifecycle = schemaregistry.STRONG
	_, err = c.CreateAssociation(request)
	expect(t, 40903, c.errorCode(err))
	_, err = c.CreateOrUpdateAssociation(request)
	check(t, err)
	bySubject, err := c.GetAssociationsBySubject(subject, "topic", []string{"value"}, "STRONG", 0, -1)
	check(t, err)
	expect(t, 1, len(bySubject))
	byID, err := c.GetAssociationsByResourceID(request.ResourceID, "", nil, "", 0, -1)
	check(t, err)
	expect(t, bySubject, byID)

	config := avrov2.NewSerializerConfig()
	config.AutoRegisterSchemas, config.UseLatestVersion = false, true
	config.SubjectNameStrategyType = serde.AssociatedNameStrategyType
	serializer, err := avrov2.NewSerializer(c, serde.ValueSerde, config)
	check(t, err)
	value, err := serializer.Serialize(topic, &orders(t)[0])
	check(t, err)
	expect(t, orders(t)[0], c.deserialize(t, formats[0], topic, value))

	_, err = c.deleteSubject(subject, false)
	expect(t, 40904, c.errorCode(err))
	check(t, c.DeleteAssociations(request.ResourceID, "topic", nil, true))
	_, err = c.versions(subject)
	expect(t, 40401, c.errorCode(err))
}
