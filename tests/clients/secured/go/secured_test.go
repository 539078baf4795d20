// Package secured tests authentication and authorization with Sarama and franz-go. The run script passes the listener
// addresses and the credentials directory in the environment.
package secured

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	timeout = 30 * time.Second
	count   = 20
)

// authConfig is a listener and the credentials that a client uses on it.
type authConfig struct {
	name, listener, mechanism, caFile, password string
}

func authConfigs() []authConfig {
	password := os.Getenv("PASSWORD")
	return []authConfig{
		{"certificate", "MUTUAL", "", "ca.crt", ""},
		{"PLAIN", "LOGIN", "PLAIN", "ca.crt", password},
		{"SCRAM-SHA-256", "LOGIN", "SCRAM-SHA-256", "ca.crt", password},
		{"SCRAM-SHA-512", "LOGIN", "SCRAM-SHA-512", "ca.crt", password},
		{"OAUTHBEARER", "LOGIN", "OAUTHBEARER", "ca.crt", ""},
		{"SCRAM-SHA-512 without TLS", "CLEAR", "SCRAM-SHA-512", "", password},
	}
}

func (w authConfig) address() string { return os.Getenv(w.listener) }

// tls returns nil for a listener without TLS.
func (w authConfig) tls() *tls.Config {
	if w.caFile == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(read(w.caFile)))
	if w.mechanism == "" {
		certificate, err := tls.X509KeyPair([]byte(read("bob.crt")), []byte(read("bob.key")))
		if err != nil {
			panic(err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config
}

func read(name string) string {
	text, err := os.ReadFile(filepath.Join(os.Getenv("FILES"), name))
	if err != nil {
		panic(err)
	}
	return string(text)
}

func uniqueName(prefix string) string { return fmt.Sprintf("%s-%08x", prefix, rand.Uint32()) }

// client is the set of operations that is tested with both libraries.
type client interface {
	create(topic string) error
	produce(topic string, count int) error
	consume(topic, group string, count int) error
}

// run tests a client with every authentication method, then checks that each rejection reports the text in
// expectedErrors.
func run(t *testing.T, name string, connect func(authConfig) client, expectedErrors map[string]string) {
	t.Parallel()
	scram := authConfigs()[3]
	for _, auth := range authConfigs() {
		t.Run(auth.name, func(t *testing.T) {
			t.Parallel()
			roundTrip(t, connect(auth))
		})
	}
	assertRejected := func(t *testing.T, label string, err error) {
		t.Helper()
		fmt.Printf("rejected %s, %s: %v\n", name, label, err)
		if err == nil || !strings.Contains(err.Error(), expectedErrors[label]) {
			t.Errorf("%s: expected %q, got %v", label, expectedErrors[label], err)
		}
	}
	t.Run("wrong password", func(t *testing.T) {
		t.Parallel()
		auth := scram
		auth.password = os.Getenv("WRONG_PASSWORD")
		assertRejected(t, "wrong password", connect(auth).create(uniqueName("bob-topic")))
	})
	t.Run("unknown CA", func(t *testing.T) {
		t.Parallel()
		auth := scram
		auth.caFile = "others.crt"
		assertRejected(t, "unknown CA", connect(auth).create(uniqueName("bob-topic")))
	})
	t.Run("not authorized", func(t *testing.T) {
		t.Parallel()
		bob := connect(scram)
		assertRejected(t, "create a topic", bob.create(uniqueName("secret")))
		assertRejected(t, "produce", bob.produce("secret", 1))
		assertRejected(t, "consume", bob.consume("secret", uniqueName("bob-group"), 1))
		assertRejected(t, "join a group", bob.consume("bobs", "secret", 1))
	})
}

func roundTrip(t *testing.T, client client) {
	topic := uniqueName("bob-topic")
	if err := client.create(topic); err != nil {
		t.Fatalf("create: %v", err)
	}
	if err := client.produce(topic, count); err != nil {
		t.Fatalf("produce: %v", err)
	}
	if err := client.consume(topic, uniqueName("bob-group"), count); err != nil {
		t.Fatalf("consume: %v", err)
	}
}
