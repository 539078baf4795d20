// The tests that run with both confluent-kafka-go and franz-go.

package registry

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

type reference struct {
	name, subject string
	version       int
}

type schema struct {
	text, kind string
	references []reference
}

// client is the set of operations that both libraries support.
type client interface {
	register(subject string, s schema) (id int, err error)
	versions(subject string) ([]int, error)
	isCompatible(subject string, s schema) (bool, error)
	// text fetches a schema's text from the registry, bypassing any cache.
	text(id int, subject string) (string, error)
	deleteVersion(subject string, version int, permanent bool) error
	deleteSubject(subject string, permanent bool) ([]int, error)
	// errorCode extracts the registry's error code.
	errorCode(err error) int
	// serialize registers the schema if the client does not.
	serialize(t *testing.T, f format, topic string, s schema, o order) []byte
	deserialize(t *testing.T, f format, topic string, value []byte) order
}

func clients(t *testing.T) map[string]client {
	return map[string]client{"confluent-kafka-go": newConfluent(t), "franz-go": newFranz(t)}
}

// forEachClientAndFormat runs a test in parallel for every client and schema type.
func forEachClientAndFormat(t *testing.T, test func(*testing.T, string, client, format)) {
	for name, client := range clients(t) {
		for _, format := range formats {
			t.Run(name+"/"+format.name, func(t *testing.T) {
				t.Parallel()
				test(t, name, client, format)
			})
		}
	}
}

// shopSchema registers shop.Money and returns the named version of shop.Order, which references it.
func shopSchema(t *testing.T, c client, f format, name string) schema {
	subject := os.Getenv("RUN_ID") + "-money" + f.suffix
	_, err := c.register(subject, schema{f.text(t, "money"), f.kind, nil})
	check(t, err)
	return schema{f.text(t, name), f.kind, []reference{{f.money, subject, 1}}}
}

// Writes records with two versions of their schema.
func TestWrite(t *testing.T) {
	forEachClientAndFormat(t, func(t *testing.T, name string, c client, f format) {
		topic := topic(name, f)
		createTopic(t, topic)
		var values [][]byte
		for _, order := range orders(t) {
			values = append(values, c.serialize(t, f, topic, shopSchema(t, c, f, order.version()), order))
		}
		versions, err := c.versions(topic + "-value")
		check(t, err)
		expect(t, []int{1, 2}, versions)
		produce(t, topic, values)
	})
}

// An incompatible schema fails the compatibility check and is rejected on registration.
func TestRejectIncompatible(t *testing.T) {
	forEachClientAndFormat(t, func(t *testing.T, name string, c client, f format) {
		subject := fmt.Sprintf("%s-%s-refuses-%s", os.Getenv("RUN_ID"), name, f.name)
		_, err := c.register(subject, shopSchema(t, c, f, "order"))
		check(t, err)
		for version, expected := range map[string]bool{"noted": true, "broken": false} {
			compatible, err := c.isCompatible(subject, shopSchema(t, c, f, version))
			check(t, err)
			expect(t, expected, compatible)
		}
		_, err = c.register(subject, shopSchema(t, c, f, "broken"))
		expect(t, 40901, c.errorCode(err))
	})
}

// Deletes a version and then the subject, each soft and then permanently. A referenced schema cannot be deleted.
func TestDelete(t *testing.T) {
	for name, c := range clients(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			subject := fmt.Sprintf("%s-%s-deletes", os.Getenv("RUN_ID"), name)
			enum := func(symbols string) schema {
				enum := strings.ReplaceAll(strings.ReplaceAll(subject, "-", "_"), ".", "_")
				return schema{fmt.Sprintf(`{"type":"enum","name":"%s","symbols":[%s]}`, enum, symbols), "AVRO", nil}
			}
			_, err := c.register(subject, enum(`"A"`))
			check(t, err)
			second, err := c.register(subject, enum(`"A","B"`))
			check(t, err)
			expect(t, 40407, c.errorCode(c.deleteVersion(subject, 1, true)))
			check(t, c.deleteVersion(subject, 1, false))
			versions, err := c.versions(subject)
			check(t, err)
			expect(t, []int{2}, versions)
			check(t, c.deleteVersion(subject, 1, true))
			_, err = c.deleteSubject(subject, true)
			expect(t, 40405, c.errorCode(err))
			versions, err = c.deleteSubject(subject, false)
			check(t, err)
			expect(t, []int{2}, versions)
			text, err := c.text(second, subject)
			check(t, err)
			expect(t, enum(`"A","B"`).text, text)
			_, err = c.versions(subject)
			expect(t, 40401, c.errorCode(err))
			_, err = c.deleteSubject(subject, true)
			check(t, err)
			_, err = c.text(second, subject)
			expect(t, 40403, c.errorCode(err))

			order := shopSchema(t, c, formats[0], "order")
			_, err = c.register(subject, order)
			check(t, err)
			expect(t, 42206, c.errorCode(c.deleteVersion(order.references[0].subject, 1, false)))
		})
	}
}

// Reads the records of every writer and format listed in WRITTEN.
func TestRead(t *testing.T) {
	for name, client := range clients(t) {
		for _, written := range strings.Fields(os.Getenv("WRITTEN")) {
			t.Run(name+"/"+written, func(t *testing.T) {
				t.Parallel()
				writer, kind, _ := strings.Cut(written, "/")
				for _, f := range formats {
					if f.name != kind {
						continue
					}
					expected, topic := orders(t), topic(writer, f)
					for index, value := range consume(t, topic, len(expected)) {
						expect(t, expected[index], client.deserialize(t, f, topic, value))
					}
				}
			})
		}
	}
}
