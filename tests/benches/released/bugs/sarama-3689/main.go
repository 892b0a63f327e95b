// Copies the orders to the invoices once a second, and marks them when the copies are acknowledged.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(running, os.Getenv("KAFKA_BOOTSTRAP_SERVERS")); err != nil {
		log.Fatal(err)
	}
}

func run(running context.Context, servers string) error {
	brokers := strings.Split(servers, ",")
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true

	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	group, err := sarama.NewConsumerGroup(brokers, "billing", config)
	if err != nil {
		return err
	}
	defer group.Close()
	go func() {
		for err := range group.Errors() {
			log.Print(err)
		}
	}()

	for running.Err() == nil {
		if err := group.Consume(running, []string{"orders"}, billing{producer}); err != nil && running.Err() == nil {
			return err
		}
	}
	return nil
}

type billing struct {
	producer sarama.SyncProducer
}

func (billing) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (billing) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// An error ends the session, and the next one starts at the committed offsets.
func (b billing) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	flush := time.NewTicker(time.Second)
	defer flush.Stop()
	var invoices []*sarama.ProducerMessage
	var lastOrder *sarama.ConsumerMessage
	for {
		select {
		case order, open := <-claim.Messages():
			if !open {
				return nil
			}
			invoices = append(invoices, &sarama.ProducerMessage{
				Topic: "invoices",
				Key:   sarama.ByteEncoder(order.Key),
				Value: sarama.ByteEncoder(order.Value),
			})
			lastOrder = order
		case <-flush.C:
			if len(invoices) == 0 {
				continue
			}
			if err := b.producer.SendMessages(invoices); err != nil {
				return fmt.Errorf("send failed: %w", err)
			}
			session.MarkMessage(lastOrder, "")
			invoices = nil
		case <-session.Context().Done():
			return nil
		}
	}
}
