// Copies orders to invoices, a poll at a time. A crash may repeat one poll, and a clean restart repeats nothing.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	bug := flag.String("bug", "", "idle-commit")
	flag.Parse()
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
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.CloseAllowingRebalance()

	for running.Err() == nil {
		poll, cancel := context.WithTimeout(running, 2*time.Second)
		var invoices []*kgo.Record
		for _, order := range client.PollRecords(poll, 1000).Records() {
			invoices = append(invoices, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
		}
		isIdle := poll.Err() == context.DeadlineExceeded
		cancel()
		if err := client.ProduceSync(context.Background(), invoices...).FirstErr(); err != nil {
			log.Fatal(err)
		}
		if isIdle || *bug != "idle-commit" {
			if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
				log.Println("commit failed:", err)
			}
		}
		client.AllowRebalance()
	}
}
