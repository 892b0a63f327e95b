// Takes orders over HTTP, and accepts each once Kafka has acknowledged it.
package main

import (
	"context"
	"io"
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
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(running, os.Getenv("KAFKA_BOOTSTRAP_SERVERS")); err != nil {
		log.Fatal(err)
	}
}

func run(running context.Context, servers string) error {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(servers, ",")...),
		kgo.DefaultProduceTopic("orders"),
		kgo.RecordDeliveryTimeout(5*time.Second),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	http.HandleFunc("POST /orders", func(response http.ResponseWriter, request *http.Request) {
		order, err := io.ReadAll(request.Body)
		if err != nil {
			http.Error(response, err.Error(), http.StatusBadRequest)
			return
		}
		record := kgo.KeySliceRecord([]byte(request.URL.Query().Get("customer")), order)
		if err := client.ProduceSync(request.Context(), record).FirstErr(); err != nil {
			log.Printf("send failed: %v", err)
			http.Error(response, err.Error(), http.StatusServiceUnavailable)
			return
		}
		response.WriteHeader(http.StatusAccepted)
	})

	server := http.Server{Addr: "127.0.0.1:8080"}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-running.Done():
		return server.Shutdown(context.Background())
	}
}
