// Logs in with franz-go. test_security.py describes the arguments and the output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect(mechanism sasl.Mechanism) *kgo.Client {
	roots, identity := x509.NewCertPool(), os.Getenv("TRIAL_CREDENTIALS")+"/billing.pem"
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("TRIAL_CA"))))
	certificates := []tls.Certificate{must(tls.LoadX509KeyPair(identity, identity))}
	return must(kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, Certificates: certificates}),
		kgo.SASL(mechanism),
	))
}

func main() {
	ctx, password := context.Background(), os.Getenv("KAFKA_PASSWORD")
	for _, mechanism := range []sasl.Mechanism{
		plain.Auth{User: "billing", Pass: password}.AsMechanism(),
		scram.Auth{User: "billing", Pass: password}.AsSha256Mechanism(),
		scram.Auth{User: "billing", Pass: password}.AsSha512Mechanism(),
		oauth.Auth{Token: os.Getenv("KAFKA_TOKEN")}.AsMechanism(),
	} {
		client := connect(mechanism)
		for _, pause := range []int{0, must(strconv.Atoi(os.Args[1]))} {
			time.Sleep(time.Duration(pause) * time.Second)
			record := &kgo.Record{Topic: "orders", Value: []byte("order")}
			fmt.Println(mechanism.Name(), must(client.ProduceSync(ctx, record).First()).Offset)
		}
		client.Close()
	}
	client := connect(plain.Auth{User: "billing", Pass: "wrong " + password}.AsMechanism())
	if errors.Is(client.Ping(ctx), kerr.SaslAuthenticationFailed) {
		fmt.Println("refused")
	}
}
