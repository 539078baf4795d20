// Implements the client interface with franz-go.

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
)

// franz uses franz-go for the registry API and the wire format header, and other libraries for the payload.
type franz struct{ *sr.Client }

func newFranz(t *testing.T) franz {
	client, err := sr.NewClient(sr.URLs(os.Getenv("REGISTRY")))
	check(t, err)
	return franz{client}
}

var ctx = context.Background()

func toFranz(t schema) sr.Schema {
	result := sr.Schema{Schema: t.text}
	if err := result.Type.UnmarshalText([]byte(t.kind)); err != nil {
		panic(err)
	}
	for _, r := range t.references {
		result.References = append(result.References, sr.SchemaReference{Name: r.name, Subject: r.subject, Version: r.version})
	}
	return result
}

func (f franz) register(subject string, s schema) (int, error) {
	result, err := f.CreateSchema(ctx, subject, toFranz(s))
	return result.ID, err
}

func (f franz) versions(subject string) ([]int, error) { return f.SubjectVersions(ctx, subject) }

func (f franz) isCompatible(subject string, s schema) (bool, error) {
	result, err := f.CheckCompatibility(ctx, subject, -1, toFranz(s))
	return result.Is, err
}

func (f franz) text(id int, _ string) (string, error) {
	result, err := f.SchemaByID(ctx, id)
	return result.Schema, err
}

func (f franz) deleteVersion(subject string, version int, permanent bool) error {
	return f.DeleteSchema(ctx, subject, version, sr.DeleteHow(permanent))
}

func (f franz) deleteSubject(subject string, permanent bool) ([]int, error) {
	return f.DeleteSubject(ctx, subject, sr.DeleteHow(permanent))
}

func (f franz) errorCode(err error) int {
	var responseErr *sr.ResponseError
	if errors.As(err, &responseErr) {
		return responseErr.ErrorCode
	}
	return 0
}

// avro parses a schema after the schemas that it references.
func (f franz) avro(t *testing.T, id int) avro.Schema {
	registered, err := f.SchemaByID(ctx, id)
	check(t, err)
	cache := &avro.SchemaCache{}
	for _, r := range registered.References {
		referenced, err := f.SchemaByVersion(ctx, r.Subject, r.Version)
		check(t, err)
		_, err = avro.ParseWithCache(referenced.Schema.Schema, "", cache)
		check(t, err)
	}
	parsed, err := avro.ParseWithCache(registered.Schema, "", cache)
	check(t, err)
	return parsed
}

func (f franz) serialize(t *testing.T, kind format, topic string, s schema, o order) []byte {
	var serde sr.Serde
	id, err := f.register(topic+"-value", s)
	check(t, err)
	switch kind.name {
	case "avro":
		schema := f.avro(t, id)
		serde.Register(id, order{}, sr.EncodeFn(func(v any) ([]byte, error) { return avro.Marshal(schema, v) }))
	case "json":
		serde.Register(id, order{}, sr.EncodeFn(json.Marshal))
	case "protobuf":
		encode := func(v any) ([]byte, error) { return proto.Marshal(toMessage(t, v.(order))) }
		serde.Register(id, order{}, sr.EncodeFn(encode), sr.Index(0))
	}
	bytes, err := serde.Encode(o)
	check(t, err)
	return bytes
}

func (f franz) deserialize(t *testing.T, kind format, _ string, value []byte) order {
	var serde sr.Serde
	var decoded order
	id, _, err := serde.DecodeID(value)
	check(t, err)
	switch kind.name {
	case "avro":
		schema := f.avro(t, id)
		serde.Register(id, order{}, sr.DecodeFn(func(bytes []byte, v any) error { return avro.Unmarshal(schema, bytes, v) }))
	case "json":
		serde.Register(id, order{}, sr.DecodeFn(json.Unmarshal))
	case "protobuf":
		decode := func(bytes []byte, v any) error {
			message := message(t, "noted")
			err := proto.Unmarshal(bytes, message)
			*v.(*order) = fromMessage(t, message)
			return err
		}
		serde.Register(id, order{}, sr.DecodeFn(decode), sr.Index(0))
	}
	check(t, serde.Decode(value, &decoded))
	return decoded
}
