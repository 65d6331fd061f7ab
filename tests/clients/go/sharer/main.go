// A member of a share group (franz-go). Prints each record, and accepts it then. Gives back one of ten when it comes for the
// first time.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	topic, group, bootstrap := os.Args[1], os.Args[2], os.Args[3]
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, partition int32, err error) { fmt.Fprintln(os.Stderr, partition, err) })
		fetches.EachRecord(func(r *kgo.Record) {
			if r.DeliveryCount() == 1 && r.Offset%10 == 0 {
				r.Ack(kgo.AckRelease)
				return
			}
			fmt.Println(string(r.Value))
			r.Ack(kgo.AckAccept)
		})
		if err := client.FlushAcks(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}
