// Creates the topic "invoices" and copies "orders" to it, with the client that its argument names.
// Both clients use API versions that Kafka 4.0 has removed. It exits after an error, and is restarted.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/Shopify/sarama"
	"github.com/segmentio/kafka-go"
)

func main() {
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	map[string]func([]string){"sarama": withSarama, "kafka-go": withKafkaGo}[os.Args[1]](brokers)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func withSarama(brokers []string) {
	config := sarama.NewConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 100
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	admin, err := sarama.NewClusterAdmin(brokers, config)
	check(err)
	err = admin.CreateTopic("invoices", &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 3}, false)
	if !errors.Is(err, sarama.ErrTopicAlreadyExists) {
		check(err)
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	group, err := sarama.NewConsumerGroup(brokers, "relay", config)
	check(err)
	for {
		check(group.Consume(context.Background(), []string{"orders"}, relay{producer}))
	}
}

type relay struct{ producer sarama.SyncProducer }

func (relay) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (relay) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r relay) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for order := range claim.Messages() {
		invoice := sarama.ProducerMessage{Topic: "invoices", Value: sarama.ByteEncoder(order.Value)}
		_, _, err := r.producer.SendMessage(&invoice)
		check(err)
		session.MarkMessage(order, "")
	}
	return nil
}

func withKafkaGo(brokers []string) {
	connection, err := kafka.Dial("tcp", brokers[0])
	check(err)
	check(connection.CreateTopics(kafka.TopicConfig{Topic: "invoices", NumPartitions: 2, ReplicationFactor: 3}))
	writer := kafka.Writer{
		Addr:         kafka.TCP(brokers...),
		Topic:        "invoices",
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: time.Millisecond,
		MaxAttempts:  30,
	}
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:        brokers,
		GroupID:        "relay",
		Topic:          "orders",
		SessionTimeout: 10 * time.Second,
	})
	for {
		order, err := reader.FetchMessage(context.Background())
		check(err)
		check(writer.WriteMessages(context.Background(), kafka.Message{Value: order.Value}))
		check(reader.CommitMessages(context.Background(), order))
	}
}
