// Package clients has the kit's tests that need a real client, so that the kit's own module needs none.
package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, kafka *minikafka.Cluster, options ...kgo.Opt) (context.Context, *kgo.Client) {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(kafka.Bootstrap...), kgo.DefaultProduceTopic("orders"))...)
	must(t, err)
	t.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx, client
}

func produceAndRead(t *testing.T, kafka *minikafka.Cluster, options ...kgo.Opt) {
	t.Helper()
	kafka.Topic("orders", minikafka.TopicSpec{Partitions: 1, Replicas: 3})
	ctx, client := connect(t, kafka, append(options, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))...)
	must(t, client.ProduceSync(ctx, kgo.StringRecord("7")).FirstErr())
	fetches := client.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "7" {
		t.Fatalf("got %v and the error %v, want the order 7", records, fetches.Err())
	}
	must(t, client.CommitUncommittedOffsets(ctx))
}

func TestAClientGetsInWithSASLAndTLS(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t, minikafka.SecurityProtocol("SASL_SSL"))
	login, tls := plain.Auth{User: kafka.Client.Username, Pass: kafka.Client.Password}, kgo.DialTLSConfig(kafka.Client.TLS())
	produceAndRead(t, kafka, tls, kgo.SASL(login.AsMechanism()))
	kafka.Expect(minikafka.Group("billing").State("Stable").Members(1).Lag(0), minikafka.Group("billing").Topic("orders").Partition(0).Committed(1))

	login.Pass = "wrong"
	ctx, stranger := connect(t, kafka, tls, kgo.SASL(login.AsMechanism()))
	if err := stranger.Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Fatalf("got %v with a wrong password", err)
	}
}

func TestRecordsLeavesOutOpenAndAbortedOnes(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t)
	kafka.Topic("orders", minikafka.TopicSpec{Partitions: 1})
	kafka.Produce("orders", "plain")
	ctx, client := connect(t, kafka, kgo.TransactionalID("tx"), kgo.TransactionTimeout(10*time.Minute))
	must(t, client.BeginTransaction())
	must(t, client.ProduceSync(ctx, kgo.StringRecord("never")).FirstErr())
	kafka.Expect(minikafka.Transaction("tx").State("Ongoing"))
	open := kafka.Records("orders")
	kafka.Fence("tx")
	if aborted := kafka.Records("orders"); len(open) != 1 || len(aborted) != 1 {
		t.Fatalf("got %v and then %v, want only the plain record", open, aborted)
	}
}

func TestMeasure(t *testing.T) {
	count, _ := strconv.Atoi(os.Getenv("KIT_MEASURE"))
	if count == 0 {
		t.Skip("tasks.sh measure runs it")
	}
	var kit time.Duration
	began := time.Now()
	for i := range count {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			// Cleanups run in reverse, so these two enclose the kit's.
			mark := time.Now()
			t.Cleanup(func() { kit += time.Since(mark) })
			kafka := minikafka.Start(t)
			kit += time.Since(mark)
			t.Cleanup(func() { mark = time.Now() })
			produceAndRead(t, kafka)
		})
	}
	fmt.Printf("go: %d tests in %.2f s; the kit adds %.1f ms to each\n", count, time.Since(began).Seconds(), kit.Seconds()*1000/float64(count))
}
