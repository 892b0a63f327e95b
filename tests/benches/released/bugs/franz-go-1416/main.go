// Copies each order to the invoices, and commits a poll once its copies are acknowledged.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(running, os.Getenv("KAFKA_BOOTSTRAP_SERVERS")); err != nil {
		log.Fatal(err)
	}
}

func run(running context.Context, servers string) error {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(servers, ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.DefaultProduceTopic("invoices"),
	)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()

	for {
		fetches := client.PollRecords(running, 500)
		if running.Err() != nil {
			return nil
		}
		fetches.EachError(func(topic string, partition int32, err error) {
			log.Printf("fetch from %s/%d failed: %v", topic, partition, err)
		})
		var invoices []*kgo.Record
		for _, order := range fetches.Records() {
			invoices = append(invoices, kgo.KeySliceRecord(order.Key, order.Value))
		}
		if err := client.ProduceSync(context.Background(), invoices...).FirstErr(); err != nil {
			return fmt.Errorf("send failed: %w", err)
		}
		if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
			return fmt.Errorf("commit failed: %w", err)
		}
		client.AllowRebalance()
	}
}
