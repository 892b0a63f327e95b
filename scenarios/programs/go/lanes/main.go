// Writes an invoice for each order, with a worker for each core.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func work(client *kgo.Client, queue <-chan *kgo.Record) {
	for order := range queue {
		invoice := &kgo.Record{Topic: "invoices", Key: order.Value, Value: order.Value}
		if err := client.ProduceSync(context.Background(), invoice).FirstErr(); err != nil {
			log.Fatal(err)
		}
		client.MarkCommitRecords(order)
	}
}

func main() {
	bug := flag.String("bug", "", "shared-queue")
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

	queues := make([]chan *kgo.Record, runtime.GOMAXPROCS(0))
	if *bug == "shared-queue" {
		queues = queues[:1]
	}
	for index := range queues {
		queues[index] = make(chan *kgo.Record)
	}
	var workers sync.WaitGroup
	for index := range runtime.GOMAXPROCS(0) {
		workers.Go(func() { work(client, queues[index%len(queues)]) })
	}
	for running.Err() == nil {
		for _, order := range client.PollFetches(running).Records() {
			queues[int(order.Partition)%len(queues)] <- order
		}
	}
	for _, queue := range queues {
		close(queue)
	}
	workers.Wait()
}
