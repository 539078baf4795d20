// Package registry tests a schema registry with confluent-kafka-go and franz-go, which write and read the same records.
// Addresses and paths come from environment variables. This file holds the sample data and the Kafka helpers.
package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const waitTimeout = 30 * time.Second

type money struct {
	Currency string `json:"currency" avro:"currency"`
	Cents    int64  `json:"cents" avro:"cents"`
}

type order struct {
	ID    int64   `json:"id" avro:"id"`
	Item  string  `json:"item" avro:"item"`
	Price money   `json:"price" avro:"price"`
	Note  *string `json:"note,omitempty" avro:"note"`
}

// version returns the name of the schema that the order is written with.
func (o order) version() string {
	if o.Note == nil {
		return "order"
	}
	return "noted"
}

func (o order) String() string {
	text, _ := json.Marshal(o)
	return string(text)
}

func orders(t *testing.T) []order {
	var all []order
	check(t, json.Unmarshal([]byte(read(t, filepath.Join(os.Getenv("SCHEMAS"), "orders.json"))), &all))
	return all
}

// format describes a schema type and how its files are named.
type format struct {
	name, kind, suffix string
	// money is the reference name of the shop.Money schema in this format.
	money string
}

var formats = []format{
	{"avro", "AVRO", ".avsc", "shop.Money"},
	{"json", "JSON", ".json", "money.json"},
	{"protobuf", "PROTOBUF", ".proto", "shop/money.proto"},
}

func (f format) text(t *testing.T, name string) string {
	folder := os.Getenv("SCHEMAS")
	if f.name == "protobuf" {
		folder = filepath.Join(folder, "shop")
	}
	return read(t, filepath.Join(folder, name+f.suffix))
}

// message returns an empty shop.Order, in place of a generated type.
func message(t *testing.T, name string) *dynamicpb.Message {
	var set descriptorpb.FileDescriptorSet
	check(t, proto.Unmarshal([]byte(read(t, filepath.Join(os.Getenv("FILES"), name+".pb"))), &set))
	files, err := protodesc.NewFiles(&set)
	check(t, err)
	file, err := files.FindFileByPath("shop/" + name + ".proto")
	check(t, err)
	return dynamicpb.NewMessage(file.Messages().ByName("Order"))
}

func toMessage(t *testing.T, o order) *dynamicpb.Message {
	result := message(t, o.version())
	check(t, protojson.Unmarshal([]byte(o.String()), result))
	return result
}

func fromMessage(t *testing.T, source *dynamicpb.Message) order {
	field := func(parent *dynamicpb.Message, name string) any {
		return parent.Get(parent.Descriptor().Fields().ByTextName(name)).Interface()
	}
	price := source.Get(source.Descriptor().Fields().ByTextName("price")).Message().Interface().(*dynamicpb.Message)
	result := order{
		ID:    field(source, "id").(int64),
		Item:  field(source, "item").(string),
		Price: money{field(price, "currency").(string), field(price, "cents").(int64)},
	}
	if source.Has(source.Descriptor().Fields().ByTextName("note")) {
		note := field(source, "note").(string)
		result.Note = &note
	}
	return result
}

func topic(writer string, f format) string {
	return fmt.Sprintf("%s-%s-%s", os.Getenv("RUN_ID"), writer, f.name)
}

func createTopic(t *testing.T, topic string) {
	client := connect(t)
	request := kmsg.NewPtrCreateTopicsRequest()
	requestTopic := kmsg.NewCreateTopicsRequestTopic()
	requestTopic.Topic, requestTopic.NumPartitions, requestTopic.ReplicationFactor = topic, 1, 1
	request.Topics = append(request.Topics, requestTopic)
	response, err := request.RequestWith(context.Background(), client)
	check(t, err)
	check(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

func produce(t *testing.T, topic string, values [][]byte) {
	client := connect(t, kgo.UnknownTopicRetries(-1))
	for _, value := range values {
		check(t, client.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Value: value}).FirstErr())
	}
}

func consume(t *testing.T, topic string, count int) [][]byte {
	client := connect(t, kgo.ConsumeTopics(topic))
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	var values [][]byte
	for len(values) < count {
		fetches := client.PollFetches(ctx)
		check(t, fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { values = append(values, record.Value) })
	}
	return values
}

func connect(t *testing.T, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(os.Getenv("BROKER")))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, expected, actual any) {
	t.Helper()
	if fmt.Sprint(expected) != fmt.Sprint(actual) {
		t.Fatalf("got %v, expected %v", actual, expected)
	}
}
