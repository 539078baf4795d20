package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	if os.Getenv("START") == "" {
		// The module has checked the image's name by the time that it applies options.
		reached := errors.New("reached the start")
		stop := testcontainers.CustomizeRequestOption(func(*testcontainers.GenericContainerRequest) error { return reached })
		if _, err := kafka.Run(ctx, "ottla:0.1.0", stop); !errors.Is(err, reached) {
			log.Fatal(err)
		}
		return
	}
	container, err := kafka.Run(ctx, "ottla:0.1.0")
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		log.Fatal(err)
	}
	output, err := exec.Command("sh", "-c", os.Getenv("ROUND_TRIP"), brokers[0]).CombinedOutput()
	if err = errors.Join(err, container.Terminate(ctx)); err != nil {
		log.Fatal(err, string(output))
	}
}
