// Writes an invoice for each order.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func invoice(order *kgo.Record) *kgo.Record {
	var fields struct{ Order, Amount json.Number }
	if err := json.Unmarshal(order.Value, &fields); err != nil {
		log.Fatal(err)
	}
	value, err := json.Marshal(map[string]json.Number{"order": fields.Order, "due": fields.Amount})
	if err != nil {
		log.Fatal(err)
	}
	return &kgo.Record{Topic: "invoices", Key: order.Key, Value: value}
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
		kgo.WithLogger(kgo.BasicLogger(log.Writer(), kgo.LogLevelWarn, nil)),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.CloseAllowingRebalance()

	for running.Err() == nil {
		orders := client.PollFetches(running).Records()
		invoices := make([]*kgo.Record, len(orders))
		for index, order := range orders {
			invoices[index] = invoice(order)
		}
		if err := client.ProduceSync(context.Background(), invoices...).FirstErr(); err != nil {
			log.Fatal(err)
		}
		// The next commit covers these orders, or the next owner bills them again.
		if err := client.CommitRecords(context.Background(), orders...); err != nil {
			log.Print("commit failed: ", err)
		}
		client.AllowRebalance()
	}
}
