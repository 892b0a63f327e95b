// Stores each order in Redis, and retries until that succeeds.
package main

import (
	"context"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx := context.Background()
	store := redis.NewClient(&redis.Options{Addr: "store:6379", ReadTimeout: time.Second, MaxRetries: -1})
	client, err := kgo.NewClient(kgo.SeedBrokers("kafka:9092"), kgo.ConsumerGroup("service"), kgo.ConsumeTopics("orders"))
	if err != nil {
		log.Fatal(err)
	}
	for {
		for _, order := range client.PollFetches(ctx).Records() {
			for {
				err := store.SAdd(ctx, "orders", order.Value).Err()
				if err == nil {
					break
				}
				log.Print(err)
				time.Sleep(300 * time.Millisecond)
			}
		}
	}
}
