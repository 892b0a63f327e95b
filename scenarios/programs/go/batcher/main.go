// Collects orders, and writes their invoices twice a second. It is built with the race detector.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type buffer struct {
	lock   sync.Mutex
	orders []*kgo.Record
}

func (b *buffer) add(order *kgo.Record) {
	b.lock.Lock()
	defer b.lock.Unlock()
	b.orders = append(b.orders, order)
}

func (b *buffer) take(bug string) []*kgo.Record {
	if bug != "unlocked-take" {
		b.lock.Lock()
		defer b.lock.Unlock()
	}
	orders := b.orders
	b.orders = nil
	return orders
}

func bill(client *kgo.Client, orders []*kgo.Record) {
	var invoices []*kgo.Record
	for _, order := range orders {
		invoices = append(invoices, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
	}
	if err := client.ProduceSync(context.Background(), invoices...).FirstErr(); err != nil {
		log.Fatal(err)
	}
	client.MarkCommitRecords(orders...)
}

func main() {
	bug := flag.String("bug", "", "unlocked-take")
	flag.Parse()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(time.Second),
		kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	var pending buffer
	var flusher sync.WaitGroup
	flusher.Go(func() {
		for running.Err() == nil {
			time.Sleep(500 * time.Millisecond)
			bill(client, pending.take(*bug))
		}
	})
	for running.Err() == nil {
		client.PollFetches(running).EachRecord(pending.add)
	}
	flusher.Wait()
}
