// Posts each order to the shipping API. Dapr's Kafka component retries an order until its handler succeeds.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/pubsub/kafka"
	"github.com/dapr/kit/logger"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(running, os.Getenv("KAFKA_BOOTSTRAP_SERVERS")); err != nil {
		log.Fatal(err)
	}
}

func run(running context.Context, servers string) error {
	properties := map[string]string{
		"brokers":       servers,
		"authType":      "none",
		"disableTls":    "true",
		"consumerGroup": "dispatch",
		"initialOffset": "oldest",
		"version":       "3.6.0",
	}
	component := kafka.NewKafka(logger.NewLogger("dispatch"))
	if err := component.Init(running, pubsub.Metadata{Base: metadata.Base{Properties: properties}}); err != nil {
		return err
	}
	defer component.Close()

	if err := component.Subscribe(running, pubsub.SubscribeRequest{Topic: "orders"}, ship); err != nil {
		return err
	}
	<-running.Done()
	return nil
}

var shipping = http.Client{Timeout: 10 * time.Second}

// A call outlives its session, since cancelling it would repeat shipments at every rebalance.
func ship(_ context.Context, order *pubsub.NewMessage) error {
	response, err := shipping.Post("http://shipping:8080/shipments", "application/json", bytes.NewReader(order.Data))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("shipping answered %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
