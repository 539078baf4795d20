package main

import (
	"context"
@tls 	"crypto/tls"
@tls 	"crypto/x509"
	"fmt"
	"log"
@tls 	"os"

	"github.com/twmb/franz-go/pkg/kgo"
@password 	"github.com/twmb/franz-go/pkg/sasl/{go_package}"
)

func main() {
@tls 	authority, err := os.ReadFile("ca.pem")
@tls 	if err != nil {
@tls 		log.Fatal(err)
@tls 	}
@tls 	roots := x509.NewCertPool()
@tls 	roots.AppendCertsFromPEM(authority)
@certificate 	own, err := tls.LoadX509KeyPair("client.crt", "client.key")
@certificate 	if err != nil {
@certificate 		log.Fatal(err)
@certificate 	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers({quoted_brokers}),
@uncertified 		kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
@certificate 		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}),
@password 		kgo.SASL({go_login}),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	written, err := client.ProduceSync(context.Background(), &kgo.Record{Topic: "{topic}", Value: []byte("hello")}).First()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written:", written.Offset)
}
