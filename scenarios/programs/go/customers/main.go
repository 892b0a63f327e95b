// Posts orders to the intake service, and prints the id of each that gets a 200.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client := http.Client{Timeout: 2 * time.Second}
	for id := 1; running.Err() == nil; id++ {
		time.Sleep(100 * time.Millisecond)
		response, err := client.Post(fmt.Sprint("http://127.0.0.1:8080/orders/", id), "text/plain", nil)
		if err != nil {
			continue
		}
		response.Body.Close()
		if response.StatusCode == http.StatusOK {
			fmt.Println(id)
		}
	}
}
