// Copies each order to the invoices with segmentio/kafka-go, and commits it once the copy is acknowledged.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

func bill(running context.Context, servers []string) error {
	invoices := kafka.Writer{
		Addr:         kafka.TCP(servers...),
		Topic:        "invoices",
		Balancer:     &kafka.Hash{},
		BatchSize:    1,
		RequiredAcks: kafka.RequireAll,
	}
	orders := kafka.NewReader(kafka.ReaderConfig{
		Brokers:               servers,
		Topic:                 "orders",
		GroupID:               "billing",
		SessionTimeout:        6 * time.Second,
		HeartbeatInterval:     time.Second,
		WatchPartitionChanges: true,
		ErrorLogger:           kafka.LoggerFunc(log.Printf),
	})
	defer orders.Close()

	for {
		order, err := orders.FetchMessage(running)
		if err != nil {
			return fmt.Errorf("fetch failed: %w", err)
		}
		if err := invoices.WriteMessages(running, kafka.Message{Key: order.Key, Value: order.Value}); err != nil {
			return fmt.Errorf("send failed: %w", err)
		}
		if err := orders.CommitMessages(running, order); err != nil {
			return fmt.Errorf("commit failed: %w", err)
		}
	}
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := bill(running, strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
