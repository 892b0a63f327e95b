// Writes an invoice for each order, as a member of a share group. An order whose invoice fails is delivered again.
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

// sendTimeout is shorter than the acquisition lock, so that an order is still ours when its invoice fails.
const sendTimeout = 10 * time.Second

func main() {
	bug := flag.String("bug", "", "no-release")
	flag.Parse()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ShareGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.RecordDeliveryTimeout(sendTimeout),
		// An idempotent producer would not give up a record that it has sent once.
		kgo.DisableIdempotentWrite(),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	for running.Err() == nil {
		var workers sync.WaitGroup
		for _, order := range client.PollFetches(running).Records() {
			workers.Go(func() {
				invoice := &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}
				if err := client.ProduceSync(context.Background(), invoice).FirstErr(); err != nil {
					log.Print("the order will be retried: ", err)
					// Unlike a message of SQS, a record without an acknowledgement is accepted by the next poll.
					if *bug != "no-release" {
						order.Ack(kgo.AckRelease)
					}
					return
				}
				order.Ack(kgo.AckAccept)
			})
		}
		workers.Wait()
	}
}
