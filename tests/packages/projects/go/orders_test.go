package orders

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOrdersSurviveTheLeader(t *testing.T) {
	kafka := startCluster(t, "cluster.toml")
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.brokers()...), kgo.DefaultProduceTopic("orders"))
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("before")).FirstErr())
	kafka.fault("kill leader of orders/0")
	after, err := client.ProduceSync(t.Context(), kgo.StringRecord("after")).First()
	if err != nil || after.Offset != 1 {
		t.Fatalf("offset %d, error %v", after.Offset, err)
	}
}
