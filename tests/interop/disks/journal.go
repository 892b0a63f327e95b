// Appends each order to a synced journal, and to a trace that is never synced.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func open(name string) *os.File {
	file, err := os.OpenFile(filepath.Join(os.Getenv("TRIAL_STATE"), name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	return file
}

func store(order []byte, journal, trace *os.File) error {
	// The first line break ends a line that a power loss has torn.
	_, journalErr := fmt.Fprintf(journal, "\n%s\n", order)
	_, traceErr := fmt.Fprintln(trace, time.Now().UnixMicro())
	return errors.Join(journalErr, traceErr, journal.Sync())
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.InstanceID("only"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	journal, trace := open("journal"), open("trace")
	for running.Err() == nil {
		orders := client.PollFetches(running).Records()
		var writers sync.WaitGroup
		for _, order := range orders {
			writers.Go(func() {
				for store(order.Value, journal, trace) != nil {
					time.Sleep(200 * time.Millisecond)
				}
			})
		}
		writers.Wait()
		if err := client.CommitRecords(context.Background(), orders...); err != nil {
			log.Print("commit failed: ", err)
		}
	}
}
