// Copies each order to the invoices exactly once, with a transactional producer for each instance (KIP-447).
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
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
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	config.Producer.Transaction.ID = "billing-" + host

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

	handler := billing{producer, new(sync.Mutex)}
	for running.Err() == nil {
		if err := group.Consume(running, []string{"orders"}, handler); err != nil && running.Err() == nil {
			log.Printf("session failed: %v", err)
			time.Sleep(time.Second)
		}
	}
	return nil
}

type billing struct {
	producer    sarama.SyncProducer
	transaction *sync.Mutex
}

func (billing) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (billing) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (b billing) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	member := sarama.NewConsumerGroupMetadataFromSession(session, "billing", nil)
	for {
		select {
		case order, open := <-claim.Messages():
			if !open {
				return nil
			}
			b.transaction.Lock()
			if err := bill(b.producer, member, order); err != nil {
				// The outcome may be unknown. A restart settles the transaction, and resumes at the committed offsets.
				log.Fatalf("transaction failed: %v", err)
			}
			b.transaction.Unlock()
		case <-session.Context().Done():
			return nil
		}
	}
}

func bill(producer sarama.SyncProducer, member *sarama.ConsumerGroupMetadata, order *sarama.ConsumerMessage) error {
	if err := producer.BeginTxn(); err != nil {
		return err
	}
	invoice := &sarama.ProducerMessage{
		Topic: "invoices",
		Key:   sarama.ByteEncoder(order.Key),
		Value: sarama.ByteEncoder(order.Value),
	}
	if _, _, err := producer.SendMessage(invoice); err != nil {
		return err
	}
	if err := producer.AddMessageToTxnWithGroupMetadata(order, member, nil); err != nil {
		return err
	}
	return producer.CommitTxn()
}
