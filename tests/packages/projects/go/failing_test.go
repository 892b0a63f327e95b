package orders

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This test must fail.
func TestLoss(t *testing.T) {
	kafka := startCluster(t, "fragile.toml")
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.brokers()...), kgo.DefaultProduceTopic("orders"))
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("lost")).FirstErr())
	kafka.fault("wipe leader of orders/0")
}
