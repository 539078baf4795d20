package main

import (
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	config := sarama.NewConfig()
	config.Producer.Idempotent = os.Args[1] == "idempotent"
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 10
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ","), config)
	for number := 1; number <= 20 && err == nil; number++ {
		_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "numbers", Value: sarama.StringEncoder(strconv.Itoa(number))})
	}
	if err != nil {
		log.Fatal(err)
	}
}
