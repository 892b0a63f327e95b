// Writes an invoice for each order, each in a goroutine of its own.
package main

import (
	"context"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// bill stands for a call to another service, which is slow now and then.
func bill(client *kgo.Client, order *kgo.Record) {
	if rand.IntN(20) == 0 {
		time.Sleep(time.Second)
	}
	invoice := &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}
	if err := client.ProduceSync(context.Background(), invoice).FirstErr(); err != nil {
		log.Fatal(err)
	}
}

func main() {
	bug := flag.String("bug", "", "mark-each or latest")
	flag.Parse()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	reset := kgo.NewOffset().AtStart()
	if *bug == "latest" {
		reset = reset.AtEnd()
	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(reset),
		kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(time.Second),
		kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.CloseAllowingRebalance()

	for running.Err() == nil {
		orders := client.PollFetches(running).Records()
		var workers sync.WaitGroup
		for _, order := range orders {
			workers.Go(func() {
				bill(client, order)
				if *bug == "mark-each" {
					client.MarkCommitRecords(order)
				}
			})
		}
		workers.Wait()
		client.MarkCommitRecords(orders...)
		client.AllowRebalance()
	}
}
