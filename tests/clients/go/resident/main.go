// An application that outlives its tests (franz-go), like python/resident.py. The arguments are the bootstrap addresses and the
// interval of its heartbeats and retries.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	interval, err := time.ParseDuration(os.Args[2])
	check(err)
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.DefaultProduceTopic("orders"),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(interval),
		kgo.RetryBackoffFn(func(int) time.Duration { return interval }),
	)
	check(err)
	go consume(client)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		check(client.ProduceSync(context.Background(), kgo.KeyStringRecord(lines.Text(), lines.Text())).FirstErr())
		fmt.Println("sent", lines.Text())
	}
}

func consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		// It tells of the truncated log, and of the lost membership.
		fetches.EachError(func(_ string, partition int32, err error) { fmt.Fprintln(os.Stderr, partition, err) })
		if records := fetches.Records(); len(records) > 0 {
			check(client.CommitRecords(context.Background(), records...))
		}
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("got", string(record.Value)) })
	}
}

func check(err error) {
	if err != nil {
		fmt.Println("failed", err)
		os.Exit(1)
	}
}
