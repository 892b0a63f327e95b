// Takes orders over HTTP, and writes them to a topic.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	bug := flag.String("bug", "", "ok-before-ack")
	flag.Parse()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	http.HandleFunc("POST /orders/{id}", func(response http.ResponseWriter, request *http.Request) {
		order := &kgo.Record{Topic: "orders", Value: []byte(request.PathValue("id"))}
		if *bug == "ok-before-ack" {
			client.Produce(context.Background(), order, nil)
		} else if err := client.ProduceSync(request.Context(), order).FirstErr(); err != nil {
			http.Error(response, err.Error(), http.StatusServiceUnavailable)
		}
	})
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:8080", nil)) }()

	<-running.Done()
	grace, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := client.Flush(grace); err != nil {
		log.Print("flush failed: ", err)
	}
}
